package rest_test

import (
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func post(t *testing.T, h http.Handler, path string, body io.Reader) string {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, body)
	r.Header.Set("Content-Type", "application/json")
	return answer(h, r)
}

func TestWithTurns_lets_large_bodies_take_turns(t *testing.T) {
	large := "{}" + strings.Repeat(" ", 12<<20)
	for name, c := range map[string]struct {
		body    func() io.Reader
		atATime int32
	}{
		"with a length":    {func() io.Reader { return strings.NewReader(large) }, 2},
		"without a length": {func() io.Reader { return io.MultiReader(strings.NewReader(large)) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var began atomic.Int32
				end := make(chan struct{})
				h := rest.WithTurns(rest.WithTurns(rest.Handler(func() []rest.Route {
					return []rest.Route{rest.Call("POST", "/quick", "", echo[rest.Nothing]),
						rest.Call("POST", "/slow", "", func(context.Context, rest.Nothing) (rest.Nothing, error) {
							began.Add(1)
							<-end
							return rest.Nothing{}, nil
						})}
				}, nil, slog.New(slog.DiscardHandler))))
				responses := make(chan string, 3)
				for range 3 {
					go func() { responses <- post(t, h, "/slow", c.body()) }()
				}
				synctest.Wait()
				expect.Equal(t, "running calls", began.Load(), c.atATime)
				expect.Equal(t, "a small call", post(t, h, "/quick", strings.NewReader("{}")), "200 {}")
				expect.Equal(t, "one without a length", post(t, h, "/quick", io.MultiReader(strings.NewReader("{}"))), "200 {}")

				end <- struct{}{}
				synctest.Wait()
				expect.Equal(t, "started calls after one has ended", began.Load(), c.atATime+1)

				start := time.Now()
				if got := post(t, h, "/quick", c.body()); !strings.HasPrefix(got, "503 ") {
					t.Errorf("a call that gets no turn: got %s, want 503", got)
				}
				expect.Equal(t, "its wait", time.Since(start), 5*time.Minute)
				close(end)
				synctest.Wait()
				expect.Equal(t, "a large call afterwards", post(t, h, "/quick", c.body()), "200 {}")
			})
		})
	}
}

func TestBulk_passes_each_element_and_streams_the_result(t *testing.T) {
	h := rest.Handler(func() []rest.Route {
		return []rest.Route{rest.Bulk("POST", "/tables/{table}", "",
			func(_ context.Context, o order, dishes iter.Seq2[dish, error]) (served []side, _ error) {
				for d, err := range dishes {
					if err != nil {
						return nil, err
					}
					served = append(served, side{Name: o.Table + d.Name})
				}
				return served, nil
			})}
	}, nil, slog.New(slog.DiscardHandler))
	const many = 20_000
	for body, want := range map[string]string{
		``: `200 []`, `null`: `200 []`, ` [] `: `200 []`,
		`{"name":"a"}`:                         `200 [{"name":"7a"}]`,
		`[{"name":"a"}, {"name":"b"}]`:         `200 [{"name":"7a"},{"name":"7b"}]`,
		"{\"name\":\"a\"}\r\n{\"name\":\"b\"}": `200 [{"name":"7a"},{"name":"7b"}]`,
		`[{}] [{}]`:                            `400 {"error":"the body can't be a list; it must be an object"}`,
		`{} {"name":`:                          `400 {"error":"the body isn't JSON: unexpected EOF"}`,
		strings.Repeat(`{"name":"a"}`, many+1): fmt.Sprintf(`200 [%s{"name":"7a"}]`, strings.Repeat(`{"name":"7a"},`, many)),
	} {
		if got := post(t, h, "/tables/7", strings.NewReader(body)); got != want {
			t.Errorf("%.60s: got %.100s, want %.100s", body, got, want)
		}
	}
}
