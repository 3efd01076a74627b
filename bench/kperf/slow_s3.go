package main

import (
	"context"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// slowS3 is as much of S3 as tiered storage uses, with a delay before each response. It has one bucket, and keeps each
// object in a file of dir.
type slowS3 struct {
	dir        string
	delay      time.Duration
	puts, gets atomic.Int64
}

type s3Listing struct {
	XMLName     xml.Name `xml:"ListBucketResult"`
	Name        string
	IsTruncated bool
	Contents    []s3Object
}

type s3Object struct {
	Key          string
	Size         int64
	LastModified time.Time
}

func (s *slowS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	time.Sleep(s.delay)
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	path := filepath.Join(s.dir, url.PathEscape(key))
	w.Header().Set("X-Amz-Request-Id", "1")
	var err error
	switch {
	case key == "":
		var objects []s3Object
		if objects, err = s.list(r.URL.Query().Get("prefix")); err == nil {
			err = xml.NewEncoder(w).Encode(s3Listing{Name: "bench", Contents: objects})
		}
	case r.Method == http.MethodPut:
		s.puts.Add(1)
		sum, _ := base64.StdEncoding.DecodeString(r.Header.Get("Content-MD5")) // without it, the broker reads back
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sum))
		err = writeFile(path, r.Body)
	case r.Method == http.MethodDelete:
		err = os.Remove(path)
	default:
		s.gets.Add(1)
		var f *os.File
		if f, err = os.Open(path); err == nil {
			defer f.Close()
			w.Header().Set("Content-Type", "application/octet-stream")
			http.ServeContent(w, r, "", time.Time{}, f)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func writeFile(path string, from io.Reader) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	return errors.Join(err, f.Close())
}

func (s *slowS3) list(prefix string) ([]s3Object, error) {
	entries, err := os.ReadDir(s.dir)
	var objects []s3Object
	for _, e := range entries {
		key, _ := url.PathUnescape(e.Name()) // ServeHTTP has escaped it
		if info, err := e.Info(); err == nil && strings.HasPrefix(key, prefix) {
			objects = append(objects, s3Object{key, info.Size(), info.ModTime().UTC()})
		}
	}
	return objects, err
}

// parallelGets returns the MiB per second of four clients that each GET 8 MiB after 8 MiB from the server at endpoint.
func (s *slowS3) parallelGets(endpoint string) (float64, error) {
	const clients, rounds, bytes = 4, 20, 8 << 20
	objects, err := s.list("")
	var large []string
	for _, o := range objects {
		if o.Size >= bytes {
			large = append(large, o.Key)
		}
	}
	if len(large) == 0 {
		return 0, errors.Join(err, errors.New("the store has no object of 8 MiB"))
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	defer client.CloseIdleConnections()
	get := func(key string, buf []byte) error {
		req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, endpoint+"/bench/"+key, nil)
		if err != nil {
			return err
		}
		req.Header.Set("Range", fmt.Sprintf("bytes=0-%d", bytes-1))
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		_, err = io.ReadFull(resp.Body, buf)
		return err
	}
	var all errgroup.Group
	began := time.Now()
	for c := range clients {
		all.Go(func() error {
			buf := make([]byte, bytes)
			for round := range rounds {
				if err := get(large[(round*clients+c)%len(large)], buf); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err = all.Wait()
	return float64(clients*rounds*bytes>>20) / time.Since(began).Seconds(), err
}
