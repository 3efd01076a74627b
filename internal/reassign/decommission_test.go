package reassign

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/reassign/balance"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestCleanUpAdvice_spares_the_data_of_a_machine_that_runs_another_broker(t *testing.T) {
	st := &state{brokers: []balance.Broker{{ID: 1, Unavailable: true}, {ID: 2}, {ID: 4}},
		addresses: map[int32]string{1: "a:9092", 2: "b:9092", 4: "a:9092"}}
	const deletes = "Stop its service and delete its data."
	for _, c := range []struct {
		leaving []int32
		want    string
	}{
		{[]int32{1}, "Broker 4 has its address a:9092, so leave that machine and its data as they are."},
		{[]int32{2}, deletes},
		{[]int32{1, 4}, deletes},
		{[]int32{3}, "If it still runs, stop it. Leave its machine alone if another broker runs there."},
	} {
		expect.Equal(t, fmt.Sprint("advice for the first of ", c.leaving), st.cleanUpAdvice(c.leaving[0], c.leaving), c.want)
	}
}
