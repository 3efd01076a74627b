package proc

import (
	"path/filepath"
	"strings"
	"testing"
)

// The tested releases of clients, for PythonPath and NodePath.
const (
	Aiokafka    = "aiokafka==0.15.0"
	KafkaPython = "kafka-python==3.0.13"
	KafkaJS     = "kafkajs@2.2.4"
)

// PythonPath installs packages on first use, and returns the environment entry with which Python finds them.
func PythonPath(t testing.TB, requirements ...string) string {
	t.Helper()
	python := Python(t)
	return "PYTHONPATH=" + Installed(t, strings.Join(requirements, "+"), func(home string) [][]string {
		install := []string{python, "-m", "pip", "install", "--quiet", "--upgrade", "--target", home}
		return [][]string{append(install, requirements...)}
	})
}

// NodePath is like PythonPath, for the require function of Node.js.
func NodePath(t testing.TB, packages ...string) string {
	t.Helper()
	home := Installed(t, strings.Join(packages, "+"), func(home string) [][]string {
		return [][]string{append([]string{"npm", "install", "--no-audit", "--no-fund", "--prefix", home}, packages...)}
	})
	return "NODE_PATH=" + filepath.Join(home, "node_modules")
}
