package httpapi

import (
	"net/http"
	"slices"
	"strings"
)

// CORS lists the origins that may call the schema registry from a browser. The zero value allows none.
type CORS struct {
	// Origins holds origins such as https://app.example.com, or "*". Methods holds the allowed HTTP methods.
	Origins, Methods []string
}

// wrap adds CORS support to the handler next. Requests from an allowed origin skip the handler's cross-site check, and
// wrap itself responds to their preflight requests, which carry no credentials. The checks of the host name and of
// credentials still apply.
func (c CORS) wrap(next http.Handler) http.Handler {
	if len(c.Origins) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin, method := r.Header.Get("Origin"), r.Method
		requested := r.Header.Get("Access-Control-Request-Method")
		preflight := method == http.MethodOptions && requested != ""
		if preflight {
			method = requested
		}

		listed := slices.ContainsFunc(c.Origins, func(o string) bool { return strings.EqualFold(o, origin) })
		originAllowed := origin != "" && (listed || slices.Contains(c.Origins, "*"))
		header := w.Header()
		header.Add("Vary", "Origin")
		if !originAllowed || !slices.Contains(c.Methods, method) {
			next.ServeHTTP(w, r)
			return
		}

		header.Set("Access-Control-Allow-Origin", "*")
		if listed { // only explicitly listed origins, not *, may use the browser's stored credentials
			header.Set("Access-Control-Allow-Origin", origin)
			header.Set("Access-Control-Allow-Credentials", "true")
		}
		if preflight {
			header.Set("Access-Control-Allow-Methods", strings.Join(c.Methods, ", "))
			header.Set("Access-Control-Allow-Headers", r.Header.Get("Access-Control-Request-Headers"))
			w.WriteHeader(http.StatusNoContent)
			return
		}

		allowed := r.Clone(r.Context())
		allowed.Header.Set("Origin", "http://"+r.Host)
		next.ServeHTTP(w, allowed)
	})
}
