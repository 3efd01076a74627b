package tlskeys

import (
	"bytes"
	"crypto/cipher"
	"crypto/des" //nolint:gosec // what older tools encrypt keys with
	"crypto/sha1"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"math/big"
	"unicode/utf16"

	"github.com/youmark/pkcs8"
)

// errPassword means that the password is incorrect.
var errPassword = errors.New("wrong password")

// oidTripleDES is pbeWithSHAAnd3-KeyTripleDES-CBC, the only key encryption that Kafka supports on Java 17.
var oidTripleDES = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 1, 3}

// oidRC2 is pbeWithSHAAnd40BitRC2-CBC, with which older Java releases and OpenSSL 1 encrypt a store's certificates.
var oidRC2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 1, 6}

// The key sizes of these algorithms, in bytes.
const tripleDESKeySize, rc2KeySize = 24, 5

type encryptedKey struct {
	Algorithm pkix.AlgorithmIdentifier
	Data      []byte
}

// decryptKey reads an encrypted PKCS#8 key: in the form that OpenSSL 3 writes (PBES2), or in the older one with
// triple DES.
func decryptKey(der []byte, password string) (any, error) {
	var e encryptedKey
	if _, err := asn1.Unmarshal(der, &e); err != nil {
		return nil, errors.New("the key is not a valid encrypted PKCS#8 key")
	}
	plain, err := e.decrypt(password)
	if err != nil && !errors.Is(err, errPassword) { // fall back to the library, which supports rarer formats
		key, _, err := pkcs8.ParsePrivateKey(der, []byte(password))
		if err != nil && err.Error() == "pkcs8: incorrect password" {
			return nil, errPassword
		}
		return key, err
	}
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(plain)
	if err != nil {
		return nil, errPassword
	}
	return key, nil
}

func (e encryptedKey) decrypt(password string) ([]byte, error) {
	switch {
	case e.Algorithm.Algorithm.Equal(oidTripleDES):
		return e.pkcs12PBE(password, tripleDESKeySize, des.NewTripleDESCipher)
	case e.Algorithm.Algorithm.Equal(oidRC2):
		return e.pkcs12PBE(password, rc2KeySize, func(key []byte) (cipher.Block, error) { return newRC2(key), nil })
	case e.Algorithm.Algorithm.String() == oidPBES2:
		return e.pbes2(password)
	}
	return nil, errOldEncryption
}

// pkcs12PBE decrypts data whose key and initialization vector are derived by pkcs12Key.
func (e encryptedKey) pkcs12PBE(
	password string, keySize int, newCipher func(key []byte) (cipher.Block, error),
) ([]byte, error) {
	var params struct {
		Salt       []byte
		Iterations int
	}
	if _, err := asn1.Unmarshal(e.Algorithm.Parameters.FullBytes, &params); err != nil || len(params.Salt) == 0 ||
		params.Iterations < 1 || params.Iterations > maxIterations {
		return nil, errors.New("the key is not a valid encrypted PKCS#8 key")
	}
	block, err := newCipher(pkcs12Key(password, params.Salt, params.Iterations, 1, keySize))
	if err != nil {
		return nil, err
	}
	return decryptBlocks(block, pkcs12Key(password, params.Salt, params.Iterations, 2, block.BlockSize()), e.Data)
}

// maxIterations limits the key derivation work that a key file can require.
const maxIterations = 10_000_000

// pkcs12Key derives a key of at most 40 bytes from a password, with SHA-1 as specified in RFC 7292, appendix B.2.
// purpose is 1 for a key and 2 for an initialization vector.
func pkcs12Key(password string, salt []byte, iterations int, purpose byte, size int) []byte {
	const blockSize = sha1.BlockSize
	var text []byte
	for _, unit := range append(utf16.Encode([]rune(password)), 0) {
		text = append(text, byte(unit>>8), byte(unit))
	}
	input := append(fill(salt, blockSize), fill(text, blockSize)...)
	var derived []byte
	for {
		hash := sha1.Sum(append(bytes.Repeat([]byte{purpose}, blockSize), input...))
		for range iterations - 1 {
			hash = sha1.Sum(hash[:])
		}
		if derived = append(derived, hash[:]...); len(derived) >= size {
			return derived[:size]
		}
		addend := new(big.Int).SetBytes(fill(hash[:], blockSize)[:blockSize])
		addend.Add(addend, big.NewInt(1))
		for i := 0; i < len(input); i += blockSize {
			sum := new(big.Int).SetBytes(input[i : i+blockSize])
			sum.Add(sum, addend)
			sum.SetBit(sum, blockSize*8, 0) // modulo 2^512
			sum.FillBytes(input[i : i+blockSize])
		}
	}
}

// fill repeats p until its length is a multiple of size.
func fill(p []byte, size int) []byte {
	n := (len(p) + size - 1) / size * size
	return bytes.Repeat(p, n/len(p)+1)[:n]
}
