// Command table prints the results of bench/run.sh as a table: the median over all rounds for each measurement and
// broker.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"
)

// figures lists the results that the table shows for each measurement, in this order.
var figures = []string{
	"broker_cpu_us_per_batch", "mb_per_s", "broker_cpu_s_per_gb", "first_record_ms", "rss_mb", "anon_mb",
	"e2e_p50_ms", "e2e_p99_ms",
	"create_p50_ms", "form_s", "produce_per_s", "produce_broker_cpu_us", "copy_per_s", "copy_broker_cpu_us", "mend_s",
	"kb_per_conn", "binary_mb", "copy_p99_ms", "work_ms", "longest_wait_ms",
	"filled_kb_per_partition", "filled_files", "stop_s", "clean_ready_s", "clean_all_open_s", "clean_read_mb",
	"open_kb_per_partition", "open_files",
	"killed_ready_s", "killed_all_open_s", "killed_read_mb",
}

func main() {
	if len(os.Args) < 2 || len(os.Args) > 3 {
		fmt.Fprintln(os.Stderr, "usage: table RESULTS.jsonl [BROKER]")
		os.Exit(2)
	}
	over := ""
	if len(os.Args) == 3 {
		over = os.Args[2]
	}
	if err := run(os.Args[1], over); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run prints the table. If over is set, it adds the ratio to that broker's result. This is the median of the per-round
// ratios, since the machine's speed may vary between rounds.
func run(path, over string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	type key struct{ what, broker, figure string }
	values := map[key][]float64{}
	var order []key
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		var row map[string]any
		if err := json.Unmarshal(lines.Bytes(), &row); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		for _, figure := range figures {
			v, ok := row[figure].(float64)
			if !ok {
				continue
			}
			k := key{fmt.Sprint(row["what"]), fmt.Sprint(row["broker"]), figure}
			if values[k] == nil {
				order = append(order, k)
			}
			values[k] = append(values[k], v)
		}
	}
	if err := lines.Err(); err != nil {
		return err
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "what\tfigure\tbroker\tmedian\tlowest\thighest\trounds")
	if over != "" {
		fmt.Fprint(w, "\tto ", over)
	}
	fmt.Fprintln(w)
	for _, k := range order {
		v := slices.Sorted(slices.Values(values[k]))
		fmt.Fprintf(w, "%s\t%s\t%s\t%.2f\t%.2f\t%.2f\t%d", k.what, k.figure, k.broker, v[len(v)/2], v[0], v[len(v)-1],
			len(v))
		if base := values[key{k.what, over, k.figure}]; len(base) == len(v) {
			var ratios []float64
			for i, x := range values[k] {
				ratios = append(ratios, x/base[i])
			}
			slices.Sort(ratios)
			fmt.Fprintf(w, "\t%.2f", ratios[len(ratios)/2])
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}
