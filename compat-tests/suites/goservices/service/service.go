// Package service has what the programs of the Go clients share; see suites_test.go.
package service

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"sync"
)

// Service is one service of a program.
type Service struct {
	Kind            string
	Servers, Topics []string
	// ClientID is empty for the client's default.
	ClientID string

	mu      sync.Mutex
	handled []string
}

// Handle handles a record.
func (s *Service) Handle(value []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handled = append(s.handled, string(value))
}

// Main calls run for each service on its own goroutine, and returns when the standard input closes.
func Main(run func(*Service)) {
	services := map[string]*Service{}
	for _, kind := range os.Args[3:] {
		s := &Service{Kind: kind, Servers: strings.Split(os.Args[1], ","), Topics: []string{kind + "-a", kind + "-b"}}
		if os.Args[2] == "own" {
			s.ClientID = kind
		}
		services[kind] = s
		go run(s)
	}

	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		s := services[lines.Text()]
		s.mu.Lock()
		fmt.Println("handled", strings.Join(s.handled, " "))
		s.handled = nil
		s.mu.Unlock()
	}
}
