package kbrokertest_test

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// call sends a request to a broker's control API. The caller closes the response body.
func call(t *testing.T, b *kbrokertest.Broker, method, path, accept string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+b.HTTPAddr()+"/v1"+path, nil)
	testkit.Check(t, err)
	req.Header.Set("Accept", accept)
	resp, err := http.DefaultClient.Do(req)
	testkit.Check(t, err)
	return resp
}

// callJSON decodes a response into result and returns its status.
func callJSON(t *testing.T, b *kbrokertest.Broker, method, path string, result any) int {
	t.Helper()
	resp := call(t, b, method, path, "application/json")
	defer resp.Body.Close()
	testkit.Check(t, json.NewDecoder(resp.Body).Decode(result))
	return resp.StatusCode
}

func TestRequests_over_HTTP_are_counted_and_listed_once_recording_starts(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	cl := testkit.ClientOf(t, b.Addr(), kgo.ClientID("till"), kgo.ConsumerGroup("billing"))
	var counted struct {
		Count int
		Error string
	}
	send(t, cl, "orders", "hello")
	if status := callJSON(t, b, "GET", "/requests/count?api=Produce", &counted); status != http.StatusConflict {
		t.Errorf("a count of requests that aren't recorded: got HTTP %d %+v, want 409", status, counted)
	}
	callJSON(t, b, "DELETE", "/requests", &struct{}{})
	cl.AddConsumeTopics("orders") // not earlier, or it may join and fetch before requests are recorded
	send(t, cl, "orders", "hello")
	status := callJSON(t, b, "GET", "/requests/count?api=Produce&topic=orders", &counted)
	if status != 200 || counted.Count != 1 {
		t.Errorf("the count of Produce requests: got HTTP %d %+v, want 200 and 1", status, counted)
	}
	if status := callJSON(t, b, "GET", "/requests/count?api=Produce&atLeast=2&timeout=1ms", &counted); status != 504 ||
		counted.Error != "after 1ms: 1 of 2 requests" {
		t.Errorf("waiting for a second request: got HTTP %d %+v, want 504 and 1 of 2 requests", status, counted)
	}
	if status := callJSON(t, b, "GET", "/requests?api=Product", &counted); status != 400 {
		t.Errorf("requests of an unknown API: got HTTP %d %+v, want 400", status, counted)
	}

	if fetches := cl.PollFetches(t.Context()); fetches.NumRecords() == 0 {
		t.Fatalf("polling: got no records, and the error %v", fetches.Err())
	}
	var fetched struct {
		Requests []struct{ Response json.RawMessage }
	}
	callJSON(t, b, "GET", "/requests?api=Fetch&topic=orders&records=1", &fetched)
	if !slices.ContainsFunc(fetched.Requests, func(r struct{ Response json.RawMessage }) bool {
		text := string(r.Response)
		return strings.Contains(text, `"value":"hello"`) && strings.Contains(text, `"firstOffset":0`)
	}) {
		t.Errorf("Fetch requests: got %s, want a response with \"hello\" at offset 0", fetched.Requests)
	}
	var clients []struct {
		ClientID, Software string
		Addresses, Groups  []string
	}
	callJSON(t, b, "GET", "/clients", &clients)
	if len(clients) != 1 || clients[0].ClientID != "till" || clients[0].Software != "kgo" ||
		len(clients[0].Groups) != 1 || clients[0].Groups[0] != "billing" || len(clients[0].Addresses) == 0 {
		t.Errorf("clients: got %+v, want only the kgo client till, with an address and the group billing", clients)
	}
}

func TestRequests_are_streamed_until_the_broker_stops(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Flag("http", "127.0.0.1:0"))
	cl := testkit.ClientOf(t, b.Addr())
	stream := call(t, b, "GET", "/requests?api=Produce&records=1", "text/event-stream")
	defer stream.Body.Close()
	expect.RequireEqual(t, "Content-Type", stream.Header.Get("Content-Type"), "text/event-stream")
	lines := bufio.NewScanner(stream.Body)
	for _, value := range []string{"one", "two"} {
		testkit.Produce(t, cl, &kgo.Record{Topic: "orders", Value: []byte(value)})
		for lines.Scan() && !strings.HasPrefix(lines.Text(), "data: ") {
		}
		if !strings.Contains(lines.Text(), `"value":"`+value+`"`) {
			t.Errorf("the next event: got %q, want the value %s", lines.Text(), value)
		}
	}
	testkit.Check(t, b.Stop())
	if rest, err := io.ReadAll(stream.Body); err != nil {
		t.Errorf("the stream after the broker has stopped: got %q and error %v, want a clean end", rest, err)
	}
}
