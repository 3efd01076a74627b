package backup

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// signer signs requests to S3, by AWS's Signature Version 4.
type signer struct{ key, secret, token, region string }

// sign adds the headers of the signature. The URL's path and query must be escaped as the signature has them, and the
// query sorted.
func (s signer) sign(r *http.Request, bodyChecksum string, now time.Time) {
	stamp := now.UTC().Format("20060102T150405Z")
	names, lines := "host", "host:"+r.URL.Host+"\n"
	for _, h := range [][2]string{{"x-amz-content-sha256", bodyChecksum}, {"x-amz-date", stamp},
		{"x-amz-security-token", s.token}} {
		if h[1] != "" {
			r.Header.Set(h[0], h[1])
			names, lines = names+";"+h[0], lines+h[0]+":"+h[1]+"\n"
		}
	}
	request := strings.Join([]string{r.Method, r.URL.EscapedPath(), r.URL.RawQuery, lines, names, bodyChecksum}, "\n")
	day, _, _ := strings.Cut(stamp, "T")
	scope := day + "/" + s.region + "/s3/aws4_request"
	signed := "AWS4-HMAC-SHA256\n" + stamp + "\n" + scope + "\n" + checksum([]byte(request))
	key := []byte("AWS4" + s.secret)
	for _, part := range []string{day, s.region, "s3", "aws4_request", signed} {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	r.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", s.key,
		scope, names, key))
}

func isUnreserved(r rune) bool {
	return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("-._~", r)
}

// escapePath escapes more than package url does, as the signature demands.
func escapePath(p string) string {
	var escaped strings.Builder
	for _, c := range []byte(p) {
		if c == '/' || isUnreserved(rune(c)) {
			escaped.WriteByte(c)
		} else {
			fmt.Fprintf(&escaped, "%%%02X", c)
		}
	}
	return escaped.String()
}
