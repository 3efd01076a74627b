// Command growth plots the results of bench/growth.sh: how the cost of one operation changes with the number of
// connections, partitions, groups and so on. It also prints a table of the medians to standard error.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"math"
	"os"
	"slices"
	"text/tabwriter"
)

// point is one measurement.
type point struct {
	Broker, Curve, Unit string
	N                   int
	Cost, Written       float64
}

// curve is one broker's cost per operation as a function of the scale n.
type curve struct {
	name, unit, broker string
	n                  []int
	cost, written      []float64 // medians of the CPU time, and of the bytes written to files and sockets
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: growth RESULTS.jsonl")
		os.Exit(2)
	}
	curves, err := read(os.Args[1])
	if err == nil {
		err = draw(os.Stdout, curves)
	}
	if err == nil {
		err = list(os.Stderr, curves)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// read returns the curves in the order in which they were measured.
func read(path string) (curves []*curve, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	type key struct {
		curve, broker string
		n             int
	}
	costs, written := map[key][]float64{}, map[key][]float64{}
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		var p point
		if err := json.Unmarshal(lines.Bytes(), &p); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		i := slices.IndexFunc(curves, func(c *curve) bool { return c.name == p.Curve && c.broker == p.Broker })
		if i < 0 {
			i = len(curves)
			curves = append(curves, &curve{name: p.Curve, unit: p.Unit, broker: p.Broker})
		}
		if !slices.Contains(curves[i].n, p.N) {
			curves[i].n = append(curves[i].n, p.N)
		}
		k := key{p.Curve, p.Broker, p.N}
		costs[k] = append(costs[k], p.Cost)
		written[k] = append(written[k], p.Written)
	}
	for _, c := range curves {
		slices.Sort(c.n)
		for _, n := range c.n {
			k := key{c.name, c.broker, n}
			c.cost, c.written = append(c.cost, median(costs[k])), append(c.written, median(written[k]))
		}
	}
	return curves, lines.Err()
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// The layout in pixels: a grid of small charts.
const (
	columns                 = 3
	width, height           = 300, 190 // size of one chart, including its labels
	left, right, top, below = 40, 16, 42, 34
	// flattest is the smallest ratio on a chart's y axis.
	flattest = 0.1
)

var (
	colours = map[string]string{"kbroker": "#0b6e4f", "kafka": "#b5651d"}
	names   = map[string]string{"kbroker": "kbroker", "kafka": "Kafka"}
)

// draw writes an SVG. In each chart, the x axis is the scale n, and the y axis is the cost relative to the first
// broker's cost at the smallest n. Both axes are logarithmic.
func draw(out io.Writer, curves []*curve) error {
	var names []string
	for _, c := range curves {
		if !slices.Contains(names, c.name) {
			names = append(names, c.name)
		}
	}
	rows := (len(names) + columns - 1) / columns
	w := bufio.NewWriter(out)
	fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="11">`+
		"\n<title>Cost of a piece of work as there is more of something</title>\n<rect width=\"100%%\" height=\"100%%\" "+
		"fill=\"#fff\"/>\n",
		columns*width, rows*height)
	for i, name := range names {
		fmt.Fprintf(w, "<g transform=\"translate(%d %d)\">\n", i%columns*width, i/columns*height)
		drawOne(w, name, slices.DeleteFunc(slices.Clone(curves), func(c *curve) bool { return c.name != name }))
		fmt.Fprintln(w, "</g>")
	}
	fmt.Fprintln(w, "</svg>")
	return w.Flush()
}

func drawOne(w io.Writer, name string, curves []*curve) {
	least, most := math.MaxInt, 1
	one, steepest := curves[0].cost[0], 10.0
	for _, c := range curves {
		least, most = min(least, c.n[0]), max(most, c.n[len(c.n)-1])
		for steepest < 1.3*slices.Max(c.cost)/one { // leave space for the labels
			steepest *= 10
		}
	}
	x := func(n int) float64 {
		return left + (width-left-right)*math.Log(float64(n)/float64(least))/math.Log(math.Max(2,
			float64(most)/float64(least)))
	}
	y := func(ratio float64) float64 {
		share := math.Log(max(ratio, flattest)/flattest) / math.Log(steepest/flattest)
		return height - below - (height-top-below)*share
	}
	fmt.Fprintf(w, "<text x=\"%d\" y=\"16\" font-size=\"13\" font-weight=\"bold\">%s</text>\n", left,
		html.EscapeString(name))
	fmt.Fprintf(w, "<text x=\"%d\" y=\"31\" fill=\"#555\">%s</text>\n", left, html.EscapeString(curves[0].unit))
	for i, c := range curves {
		fmt.Fprintf(w, "<text x=\"%d\" y=\"%d\" text-anchor=\"end\" fill=\"%s\">%s</text>\n", width-right, 16+15*i,
			colours[c.broker], names[c.broker])
	}
	for ratio := flattest; ratio < 2*steepest; ratio *= 10 {
		fmt.Fprintf(w, "<line x1=\"%d\" x2=\"%d\" y1=\"%.1f\" y2=\"%.1[3]f\" stroke=\"#ddd\"/>\n", left, width-right,
			y(ratio))
		fmt.Fprintf(w, "<text x=\"%d\" y=\"%.1f\" text-anchor=\"end\" fill=\"#555\">%gx</text>\n", left-5, y(ratio)+4, ratio)
	}
	for _, c := range curves {
		colour := colours[c.broker]
		line := ""
		for i, n := range c.n {
			px, py := x(n), y(c.cost[i]/one)
			line += fmt.Sprintf("%.1f,%.1f ", px, py)
			fmt.Fprintf(w, "<circle cx=\"%.1f\" cy=\"%.1f\" r=\"3\" fill=\"%s\"/>\n", px, py, colour)
			at := py + 15
			if c.broker != curves[0].broker {
				at = py - 7
			}
			anchor := "middle"
			if i == 0 {
				anchor = "start" // beside the axis
			}
			fmt.Fprintf(w, "<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"%s\" fill=\"%s\">%s</text>\n", px, at, anchor, colour,
				short(c.cost[i]))
		}
		fmt.Fprintf(w, "<polyline points=\"%s\" fill=\"none\" stroke=\"%s\" stroke-width=\"1.5\"/>\n", line, colour)
	}
	for _, n := range curves[0].n {
		fmt.Fprintf(w, "<text x=\"%.1f\" y=\"%d\" text-anchor=\"middle\" fill=\"#555\">%s</text>\n", x(n), height-below+16,
			short(float64(n)))
	}
}

// short formats a number with two significant digits, and with the suffix k for thousands.
func short(v float64) string {
	switch {
	case v >= 10_000:
		return fmt.Sprintf("%.0fk", v/1000)
	case v >= 1000 && math.Mod(v, 1000) == 0:
		return fmt.Sprintf("%.0fk", v/1000)
	case v >= 10:
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.2g", v)
}

// list prints the medians, and each point's ratio to the smallest one.
func list(out io.Writer, curves []*curve) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, c := range curves {
		for i, n := range c.n {
			fmt.Fprintf(w, "%s\t%s\t%d\t%.1f %s\t%.2f\t%.0f bytes written\n", c.name, c.broker, n, c.cost[i], c.unit,
				c.cost[i]/c.cost[0], c.written[i])
		}
	}
	return w.Flush()
}
