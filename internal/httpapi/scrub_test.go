package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/scrub"
)

type fakeScrub struct{ steps []scrub.Step }

func (f *fakeScrub) Stats() (scrub.Stats, int) {
	return scrub.Stats{Repaired: 1, Coverage: &scrub.Coverage{}}, 2
}

func (f *fakeScrub) Advance(_ context.Context, step scrub.Step) (ScrubResponse, int, error) {
	f.steps = append(f.steps, step)
	return ScrubResponse{Brokers: []BrokerScrub{{Broker: 1}}}, http.StatusOK, nil
}

func (f *fakeScrub) Offer(_ context.Context, offer scrub.Offer) (scrub.OfferProgress, int, error) {
	return scrub.OfferProgress{ID: offer.ID}, http.StatusOK, nil
}

func TestScrub_passes_on_only_valid_offers(t *testing.T) {
	for body, want := range map[string]int{
		`{"id":"a","partition":"t-0"}`: http.StatusOK,
		`{"partition":"t-0"}`:          http.StatusBadRequest,
		`{"id":"a","records":""}`:      http.StatusBadRequest,
	} {
		w := httptest.NewRecorder()
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/scrub/offer",
			strings.NewReader(body))
		New(Deps{Scrub: &fakeScrub{}}).Handler().ServeHTTP(w, request)
		if w.Code != want {
			t.Errorf("%s: got status %d, want %d: %s", body, w.Code, want, w.Body)
		}
	}
}

func TestScrub_passes_on_only_valid_steps(t *testing.T) {
	for body, want := range map[string]int{
		`{"id":"a","acceptLoss":["t-0"]}`:          http.StatusOK,
		`{}`:                                       http.StatusBadRequest,
		`{"id":"a","rate":-1}`:                     http.StatusBadRequest,
		`{"id":"a","accept_loss":["t-0"]}`:         http.StatusBadRequest,
		`{"id":"` + strings.Repeat("a", 65) + `"}`: http.StatusBadRequest,
	} {
		f, w := &fakeScrub{}, httptest.NewRecorder()
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/scrub",
			strings.NewReader(body))
		New(Deps{Scrub: f}).Handler().ServeHTTP(w, request)
		if w.Code != want || (len(f.steps) == 1) != (want == http.StatusOK) {
			t.Errorf("%s: status %d after %d steps: %s", body, w.Code, len(f.steps), w.Body)
		}
	}
}
