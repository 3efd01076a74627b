package httpauth

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

const otherSite = "cross-site requests are not allowed"

// privateDomains are the domains under which no name can be registered in the public DNS.
var privateDomains = []string{".localhost", ".local", ".internal", ".localdomain", ".home.arpa", ".test", ".svc"}

// crossSiteReason returns why a request counts as cross-site, or "" if it does not.
func (g *Guard) crossSiteReason(r *http.Request) string {
	if !fromBrowser(r.Header) {
		return ""
	}
	// Protect against DNS rebinding, in which a site points its own host name at this broker. That site's pages then have
	// the same origin as the broker, and only the Host header reveals the attack.
	host := hostOf(r.Host)
	if !g.named(host) && !private(host) {
		return fmt.Sprintf("unknown host name %q; if the name belongs to this broker, start the broker with --http-host %s", host, host)
	}
	if origin := r.Header.Get("Origin"); origin != "" {
		if g.ownOrigin(origin, r) {
			return ""
		}
		return otherSite
	}
	site := r.Header.Get("Sec-Fetch-Site")
	followsLink := r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Dest") == "document"
	if (site == "cross-site" || site == "same-site") && !followsLink {
		return otherSite
	}
	return ""
}

// ownOrigin reports whether an origin is the broker itself, or a developer's server on localhost.
func (g *Guard) ownOrigin(origin string, r *http.Request) bool {
	u, err := url.Parse(origin)
	switch {
	case err != nil || u.Host == "":
		return false
	case strings.EqualFold(u.Host, r.Host):
		return true
	case r.Header.Get("Sec-Fetch-Site") == "same-origin":
		// The browser confirms that the request is same-origin. Behind a proxy that rewrites the Host header, the previous
		// case doesn't match.
		return true
	}
	return hostOf(u.Host) == "localhost" && loopback(hostOf(r.Host))
}

// fromBrowser reports whether a request may come from a browser. A script on a web page can change some of the headers
// that are checked here, but it cannot omit Accept-Language or add Sec-Fetch-Mode. Some non-browser clients look
// similar: Node's fetch sends both of these headers but no Sec-Fetch-Site, and PowerShell's User-Agent starts with
// Mozilla.
func fromBrowser(h http.Header) bool {
	has := func(name string) bool { _, ok := h[name]; return ok }
	if has("Origin") || has("Sec-Fetch-Site") {
		return true
	}
	if has("Accept-Language") && !has("Sec-Fetch-Mode") {
		return true
	}
	agent := h.Get("User-Agent")
	return strings.HasPrefix(agent, "Mozilla/") && !strings.Contains(agent, "PowerShell")
}

// hostOf returns the host of HOST[:PORT] in lower case, without brackets or a trailing dot.
func hostOf(address string) string {
	return strings.TrimSuffix(strings.ToLower((&url.URL{Host: address}).Hostname()), ".")
}

// named reports whether host is one of the configured names. "*.example.com" matches all names under example.com.
func (g *Guard) named(host string) bool {
	return slices.ContainsFunc(g.cfg.Names, func(name string) bool {
		if domain, wild := strings.CutPrefix(name, "*"); wild {
			return strings.HasSuffix(host, strings.ToLower(domain))
		}
		return hostOf(name) == host
	})
}

// private reports whether host is an IP address, or a name that no public site can have.
func private(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil || !strings.Contains(host, ".") {
		return true
	}
	return slices.ContainsFunc(privateDomains, func(domain string) bool { return strings.HasSuffix(host, domain) })
}

func loopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && a.IsLoopback())
}
