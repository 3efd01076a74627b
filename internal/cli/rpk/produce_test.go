package rpk_test

import (
	"bufio"
	"io"
	"testing"

	"github.com/kbroker/kbroker/internal/cli/rpk"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestProduce_reports_each_record_while_its_input_is_open(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	in, typed := io.Pipe()
	printed, out := io.Pipe()
	code := make(chan int)
	go func() {
		code <- rpk.Call(t.Context(), []string{"topic", "produce", "orders", "--brokers", b.Addr(), "-o", `%o=%v\n`}, in, out,
			io.Discard)
	}()
	report := bufio.NewReader(printed)
	for _, line := range [][2]string{{"a\n", "0=a\n"}, {"\n", "1=\n"}, {"b\r\n", "2=b\r\n"}} {
		testkit.Must(io.WriteString(typed, line[0]))
		expect.Equal(t, "report", testkit.Must(report.ReadString('\n')), line[1])
	}
	testkit.Must(io.WriteString(typed, "last"))
	testkit.Check(t, typed.Close())
	expect.Equal(t, "report of a line without its end", testkit.Must(report.ReadString('\n')), "3=last\n")
	expect.Equal(t, "exit code", <-code, 0)
}
