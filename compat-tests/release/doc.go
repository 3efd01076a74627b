// Package release rehearses the scripts in packaging/release with small stand-in files. It runs the real git, npm, gpg
// and curl, against a local repository and against registries on loopback that the tests implement. gh is a stub.
package release
