package httpapi

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/histogram"
	"github.com/kbroker/kbroker/internal/httpapi/prom"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxAPIKey is the largest API key that is counted.
const maxAPIKey = 127

// maxErrorCode is the largest error code that is counted separately. Codes outside -1 to maxErrorCode are counted as -1
// (UNKNOWN_SERVER_ERROR).
const maxErrorCode = 254

// durationBounds are the upper bounds of the latency histogram's buckets.
var durationBounds = []time.Duration{
	50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond, time.Second, 2500 * time.Millisecond,
	5 * time.Second, 10 * time.Second, 30 * time.Second,
}

// requestStats counts requests. Counting a request takes a few atomic additions and no map lookup. Names and cumulative
// buckets are computed only when the metrics are scraped.
type requestStats struct {
	apis [maxAPIKey + 1]atomic.Pointer[apiStats]
}

// apiStats counts the requests of one API.
type apiStats struct {
	results  [maxErrorCode + 2]atomic.Uint64 // indexed by error code + 1
	duration *histogram.Durations
	bytesIn  atomic.Int64
	bytesOut atomic.Int64

	throttled     atomic.Uint64
	throttleNanos atomic.Int64
}

// observe counts one request. It may be called from any goroutine.
func (s *requestStats) observe(o wire.Observation) {
	key, result := o.Key, o.Result
	if key < 0 || key > maxAPIKey {
		return
	}
	a := s.apis[key].Load()
	if a == nil {
		s.apis[key].CompareAndSwap(nil, &apiStats{duration: histogram.New(durationBounds)})
		a = s.apis[key].Load()
	}
	if result < -1 || result > maxErrorCode {
		result = -1
	}
	a.results[result+1].Add(1)
	a.duration.Observe(o.Duration)
	a.bytesIn.Add(o.BytesIn)
	a.bytesOut.Add(o.BytesOut)
	if o.Throttle > 0 {
		a.throttled.Add(1)
		a.throttleNanos.Add(int64(o.Throttle))
	}
}

func (s *requestStats) collect(page *prom.Page) {
	requests := prom.New("kbroker_requests_total", "Completed requests, by API and error code.", "api", "result")
	duration := prom.New("kbroker_request_duration_seconds",
		"Time from a request's last byte until its response is ready, by API.", "api")
	bytesIn := prom.New("kbroker_request_bytes_total", "Bytes of requests, by API.", "api")
	bytesOut := prom.New("kbroker_response_bytes_total", "Bytes of responses, by API.", "api")
	throttled := prom.New("kbroker_throttled_requests_total",
		"Requests whose client was throttled because it exceeded a quota, by API.", "api")
	throttleTime := prom.New("kbroker_throttle_seconds_total", "Sum of the throttle times of requests, by API.", "api")
	for key := range s.apis {
		a := s.apis[key].Load()
		if a == nil {
			continue
		}
		api := kmsg.NameForKey(int16(key))
		if api == "" || api == "Unknown" {
			api = strconv.Itoa(key)
		}
		for i := range a.results {
			if n := a.results[i].Load(); n > 0 {
				page.Counter(requests, float64(n), api, resultName(int16(i-1)))
			}
		}
		addHistogram(page, duration, a.duration, api)
		page.Counter(bytesIn, float64(a.bytesIn.Load()), api)
		page.Counter(bytesOut, float64(a.bytesOut.Load()), api)
		page.Counter(throttled, float64(a.throttled.Load()), api)
		page.Counter(throttleTime, time.Duration(a.throttleNanos.Load()).Seconds(), api)
	}
}

// resultName returns Kafka's name for an error code.
func resultName(code int16) string {
	if code == 0 {
		return "NONE"
	}
	if e := kerr.TypedErrorForCode(code); e != nil && e.Code == code {
		return e.Message
	}
	return "ERROR_" + strconv.Itoa(int(code))
}
