package formation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/scenario"
)

// TestScenarios runs the scripts in testdata. A node's name is a letter, which is also its address; NODES are letters
// in a row. A node calls the clusters that it proposes A1, A2 and so on.
//
//	start NODES [expect=0] [node=] [cluster=]        a node keeps the settings of its first start
//	      [data=CLUSTER [copy=NODE]]                 it has run before, as node=; its data are a copy of another's
//	kill NODES [disk]                                disk: its data are lost, too
//	lose KIND|all [from=NODES] [to=NODES] [answers]  these requests get lost, or their answers
//	hide NODES from=NODES                            gossip doesn't tell these of those
//	heal                                             ends lose and hide
//	run MILLIS                                       shows the calls, but not those that repeat, and how all stand then
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		d := &driver{world: newWorld(t), last: map[string]string{}}
		d.lose, d.sees, d.exchanged = d.loses, d.tells, d.note
		return d.command
	})
}

// driver runs a world by hand.
type driver struct {
	*world
	losses, hidden []scenario.Command
	began          int64             // when the last command began
	last           map[string]string // the last exchange between two nodes
	trace          []exchange
}

// exchange is a request that one or more nodes have answered alike.
type exchange struct {
	millis         int64
	from, to, text string
}

var kindNames = map[Kind]string{kindPromise: "promise", kindCommit: "commit", kindQuery: "query", kindJoin: "join",
	kindIdentify: "who"}

func (d *driver) command(line string) (events []string) {
	switch c := scenario.Parse(d.t, line); c.Verb {
	case "start":
		names := strings.Split(c.Words[0], "")
		for _, name := range names {
			if d.nodes[name] != nil {
				continue
			}
			n := d.add(name)
			n.cfg.expect, n.cfg.nodeID, n.cfg.clusterID = int(c.Int("expect", 0)), int32(c.Int("node", -1)), c.Named["cluster"]
			if cluster := c.Named["data"]; cluster != "" {
				n.disk.Directory, n.disk.Formed = dir(c.Text("copy", name)), &Formed{ClusterID: cluster, NodeID: n.cfg.nodeID}
			}
		}
		d.up(names...)
	case "kill":
		for name := range strings.SplitSeq(c.Words[0], "") {
			if d.down(name); c.Has("disk") {
				d.nodes[name].disk = state{Version: stateVersion, Directory: dir(name + name)}
			}
		}
	case "lose":
		d.losses = append(d.losses, c)
	case "hide":
		d.hidden = append(d.hidden, c)
	case "heal":
		d.losses, d.hidden = nil, nil
		d.gossip()
	case "run":
		d.began, d.trace = d.now, nil
		d.run(c.Number(0), nil)
		for _, e := range d.trace {
			events = append(events, fmt.Sprintf("%dms: %s -> %s %s", e.millis, e.from, e.to, e.text))
		}
		events = append(events, d.standing()...)
	default:
		d.t.Fatalf("unknown command %q", line)
	}
	return events
}

func (d *driver) loses(from, to string, k Kind, response bool) bool {
	if response {
		from, to = to, from
	}
	return slices.ContainsFunc(d.losses, func(c scenario.Command) bool {
		return (c.Has("all") || c.Has(kindNames[k])) && c.Has("answers") == response &&
			strings.Contains(c.Text("from", from), from) && strings.Contains(c.Text("to", to), to)
	})
}

func (d *driver) tells(at, of string) bool {
	return !slices.ContainsFunc(d.hidden, func(c scenario.Command) bool {
		return strings.Contains(c.Words[0], of) && strings.Contains(c.Named["from"], at)
	})
}

// note adds a call to the trace.
func (d *driver) note(c *testCall) {
	text := kindNames[c.r.kind]
	if c.r.Release {
		text = "release"
	}
	if p := c.r.Proposal; p != nil {
		text += " " + p.ClusterID
	}
	text += ": " + string(cmp.Or(c.answer, &response{Result: "no answer"}).Result)
	if d.last[c.from+c.to] == text {
		return
	}
	d.last[c.from+c.to] = text
	e := exchange{d.now - d.began, c.from, c.to, text}
	if i := slices.IndexFunc(d.trace, func(o exchange) bool { o.to = e.to; return o == e }); i >= 0 {
		d.trace[i].to += e.to
	} else {
		d.trace = append(d.trace, e)
	}
}

// standing says of the nodes that run who they are, or why they don't know. Those that stand alike share a line.
func (d *driver) standing() (lines []string) {
	var texts []string
	who := map[string][]string{}
	for _, name := range d.names {
		var text string
		switch n := d.nodes[name]; {
		case n.core == nil:
			continue
		case n.refused != "":
			text, _, _ = strings.Cut("refused: "+n.refused, " (allowed")
		case n.formed != nil:
			text = fmt.Sprintf("cluster %s, first voters %v", n.formed.ClusterID, n.formed.Voters)
			name += fmt.Sprint("=", n.formed.NodeID)
		case len(n.said) > 0:
			text = n.said[len(n.said)-1]
		default:
			text = "undecided"
		}
		if who[text] = append(who[text], name); len(who[text]) == 1 {
			texts = append(texts, text)
		}
	}
	for _, text := range texts {
		lines = append(lines, strings.Join(who[text], " ")+": "+text)
	}
	return lines
}
