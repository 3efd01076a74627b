package diff

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Nodes are the ids of the nodes that run.
func (t *T) Nodes() []int32 {
	ids := make([]int32, t.running)
	for i := range ids {
		ids[i] = int32(i + 1)
	}
	return ids
}

// Call sets the name that reports show for a node from now on. Each side chooses its own coordinators and controller,
// so a case looks those nodes up and names them by their role.
func (t *T) Call(id int32, name string) {
	t.norm.symbols[symbol{kindNode, int64(id)}] = name
	_, port, _ := net.SplitHostPort(t.side.Nodes[id-1])
	n, _ := strconv.ParseInt(port, 10, 64)
	t.norm.symbols[symbol{kindPort, n}] = "port of " + name
}

// NodeStops waits until the last node has been stopped and the others know.
// Only outage cases may call it, and NodeReturns after it.
func (t *T) NodeStops() { t.awaitOutage(len(t.side.Nodes) - 1) }

// NodeReturns waits until the last node is up again and all know.
func (t *T) NodeReturns() { t.awaitOutage(len(t.side.Nodes)) }

func (t *T) awaitOutage(running int) {
	if err := t.outage.await(); err != nil {
		t.Fail("outage: %v", err)
	}
	t.running = running
	var conns []*Conn
	for _, id := range t.Nodes() {
		conns = append(conns, t.DialNode(id))
	}
	t.Until(fmt.Sprintf("%d brokers", running), 30*time.Second, func() bool {
		return !slices.ContainsFunc(conns, func(c *Conn) bool { return !slices.Equal(c.brokers(), t.Nodes()) })
	})
}

// brokers are the ids that Metadata lists.
func (c *Conn) brokers() (ids []int32) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, b := range Do(c, "brokers", 9, req).Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)
	return ids
}

// An outage stops a side's last node once all cases that are to see it are
// ready, and starts it again once all have seen it.
type outage struct {
	side side

	mu      sync.Mutex
	running int           // cases that have not ended
	waiting int           // of those
	next    chan struct{} // closed when what they wait for has happened
	stopped bool
	err     error
}

func newOutage(side side, cases int) *outage {
	return &outage{side: side, running: cases, next: make(chan struct{})}
}

// await waits for the stop, the second time for the start.
func (o *outage) await() error {
	o.mu.Lock()
	next := o.next
	o.waiting++
	o.advance()
	o.mu.Unlock()
	<-next
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}

// leave is called when a case ends, wherever it is.
func (o *outage) leave() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.running--
	o.advance()
}

// advance stops or starts the node once all running cases wait for that. Its caller holds mu.
func (o *outage) advance() {
	finished := o.running == 0 && !o.stopped // a stopped node is started again even if no case is left
	if o.waiting < o.running || finished {
		return
	}
	action := "stop"
	if o.stopped {
		action = "start"
	}
	o.stopped = !o.stopped
	if o.err == nil {
		o.err = o.side.control(action, len(o.side.Nodes))
	}
	o.waiting = 0
	close(o.next)
	o.next = make(chan struct{})
}

func (s side) control(action string, id int) error {
	if s.Control == "" {
		return fmt.Errorf("no command to %s a node", action)
	}
	c := exec.Command("sh", "-c", s.Control+` "$@"`, "sh", action, strconv.Itoa(id))
	c.Stderr = os.Stderr
	return c.Run()
}
