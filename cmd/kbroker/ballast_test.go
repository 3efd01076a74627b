package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

func TestNewBallast_restores_GOGC_after_a_collection(t *testing.T) {
	const configured = 150
	defer debug.SetGCPercent(debug.SetGCPercent(configured))
	defer runtime.KeepAlive(newBallast(ballastBytes))
	percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	for range 1000 { // cleanups run in the background
		runtime.GC()
		if metrics.Read(percent); percent[0].Value.Uint64() == configured {
			return
		}
	}
	t.Errorf("GOGC is %d, want %d", percent[0].Value.Uint64(), configured)
}
