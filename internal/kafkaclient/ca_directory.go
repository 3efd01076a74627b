package kafkaclient

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/kbroker/kbroker/internal/config"
)

// maxCADirectoryBytes limits the distinct certificates of a directory. An operating system's take about 0.2 MiB.
const maxCADirectoryBytes = 16 << 20

// readCAs returns the PEM text of a file, or that of all certificates in a directory.
func readCAs(location string) (string, error) {
	path, err := config.Path(location)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return readPEM(location)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return "", err
	}

	var all strings.Builder
	seen := map[string]bool{} // OpenSSL's directories have each certificate under several names
	for _, entry := range entries {
		for _, certificate := range certificatesIn(filepath.Join(path, entry.Name())) {
			if !seen[certificate] {
				seen[certificate] = true
				all.WriteString(certificate)
			}
		}
		if all.Len() > maxCADirectoryBytes {
			return "", fmt.Errorf("the certificates in %s are larger than %d MiB", path, maxCADirectoryBytes>>20)
		}
	}
	if all.Len() == 0 {
		return "", fmt.Errorf("the directory %s has no PEM certificate", path)
	}
	return all.String(), nil
}

// certificatesIn returns the valid certificates of a file, as PEM. It ignores errors, because a directory of CAs often
// also has keys, subdirectories and broken links.
func certificatesIn(path string) (certificates []string) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	content, _ := readPEM(path)
	for block, rest := pem.Decode([]byte(content)); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil {
			certificates = append(certificates, string(pem.EncodeToMemory(block)))
		}
	}
	return certificates
}

func readPEM(file string) (string, error) { return ReadText(file, maxProperties) }
