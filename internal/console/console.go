// Package console is the page at /ui, and the calls below /ui/api that it lives on. The page is plain ES modules in
// page/, which need no build; index.html is sent with the style sheet and the first view's modules and answers in it.
// The calls are the page's own, and change with it.
//
// The console reads the metadata of its broker, and asks for everything else in Kafka's protocol, as brokers ask each
// other. So it sees the whole cluster from any broker, and its requests meet no fault, quota or journal. Brokers don't
// check the rights of such requests: each call here checks those of its caller first, as Kafka would.
//
// Lists are searched, sorted and cut into pages here. Nothing runs until the first call, and the lag of groups is only
// followed while somebody has the page open.
package console

import (
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/registry"
)

// Cluster is the cluster as one broker reaches it, until that broker stops or is reset. Values that stand for the same
// are equal.
type Cluster interface {
	Image() *metadata.Image
	// Connect returns what dials a broker, this one included, in Kafka's protocol. It is called once. The connections
	// may do everything.
	Connect() func(ctx context.Context, node int32) (net.Conn, error)
	// Context ends when this Cluster is of no use any more.
	Context() context.Context
	// NowMillis is the time that records get.
	NowMillis() int64
}

// Config is what a Console needs.
type Config struct {
	Version string
	NodeID  int32
	// Writes lets the console change something.
	Writes bool
	// Cluster returns the cluster; nil while the broker isn't up.
	Cluster func() Cluster
	// Addresses returns where the broker listens for clients.
	Addresses func() []string
	// Journal has the requests of clients; nil where the control API is off.
	Journal *journal.Journal
	// Registry is the schema registry; nil if it is off. SchemaTopic is where it keeps its schemas.
	Registry    *registry.Registry
	SchemaTopic string
	// Follows says that links can be steered at /follow.
	Follows bool
	// Users are the names of --user. Authorizer says that access control lists are obeyed.
	Users      []string
	Authorizer bool
	// Go runs f in a goroutine that the broker waits for when it stops.
	Go func(f func())
}

// Console serves the page and its calls. It stands behind the login of package door.
type Console struct {
	cfg     Config
	page    func() *page
	handler func() http.Handler
	readers chan struct{} // has an element for each call that reads records

	mu      sync.Mutex
	session *session
}

// New makes a Console, and starts nothing.
func New(cfg Config) *Console {
	c := &Console{cfg: cfg, page: sync.OnceValue(newPage), readers: make(chan struct{}, maxReaders)}
	c.handler = sync.OnceValue(c.routes)
	return c
}

// ServeHTTP answers the paths below /ui.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", c.page().policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	c.handler().ServeHTTP(w, r)
}

func (c *Console) routes() http.Handler {
	mux := http.NewServeMux()
	c.servePage(mux, c.page())
	shows := func(pattern string, f func(*call) (any, error)) { mux.Handle(pattern, c.answer(f)) }
	changes := func(pattern string, f func(*call) (any, error)) { mux.Handle(pattern, c.answer(c.changing(f))) }

	shows("GET /ui/api/about", (*call).about)
	shows("GET /ui/api/topics", (*call).listTopics)
	shows("GET /ui/api/topic", (*call).showTopic)
	shows("GET /ui/api/topic/settings", (*call).showSettings)
	shows("GET /ui/api/topic/readers", (*call).showReaders)
	changes("POST /ui/api/topics", (*call).createTopic)
	changes("DELETE /ui/api/topic", (*call).deleteTopic)
	changes("POST /ui/api/topic/settings", (*call).changeSetting)
	changes("POST /ui/api/topic/partitions", (*call).addPartitions)
	changes("POST /ui/api/topic/empty", (*call).emptyTopic)

	shows("POST /ui/api/records/search", reading((*call).searchRecords)) // its positions don't fit into an address
	shows("GET /ui/api/records/download", reading((*call).downloadRecords))
	shows("GET /ui/api/record", reading((*call).showRecord))
	shows("GET /ui/api/record/bytes", reading((*call).downloadBytes))
	changes("POST /ui/api/records", reading((*call).sendRecord))

	shows("GET /ui/api/groups", (*call).listGroups)
	shows("GET /ui/api/group", (*call).showGroup)
	shows("GET /ui/api/group/plan", (*call).planOffsets)
	changes("POST /ui/api/group/offsets", (*call).moveOffsets)
	changes("POST /ui/api/group/evict", (*call).evictMembers)
	changes("DELETE /ui/api/group", (*call).deleteGroup)

	shows("GET /ui/api/requests", (*call).listRequests)
	shows("GET /ui/api/request", (*call).showRequest)
	shows("GET /ui/api/clients", (*call).listClients)
	shows("GET /ui/api/words", (*call).words)
	shows("GET /ui/api/subjects", (*call).listSubjects)
	shows("GET /ui/api/disks", (*call).listDisks)
	shows("GET /ui/api/users", (*call).listUsers)
	shows("GET /ui/api/rights", (*call).listRights)
	return mux
}

// session is what the console keeps about one Cluster.
type session struct {
	*kafka
	// id tells the page that the broker was restarted or reset.
	id     string
	groups *surveyor
}

// currentSession returns the session of the current Cluster; nil if there is none.
func (c *Console) currentSession() *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	cluster := c.cfg.Cluster()
	if cluster == nil || cluster.Context().Err() != nil {
		return nil
	}
	if c.session == nil || c.session.Cluster != cluster {
		k := newKafka(cluster, c.cfg.NodeID)
		s := &session{kafka: k, id: rand.Text(), groups: newSurveyor(k)}
		c.cfg.Go(func() {
			defer context.AfterFunc(cluster.Context(), k.client.Close)() // ends what the surveyor waits for
			s.groups.run(cluster.Context())
			k.client.Close()
		})
		c.session = s
	}
	return c.session
}

// about is asked again and again, which shows that somebody has the page open.
func (c *call) about() (any, error) {
	c.groups.keepWatching()
	return c.offers(), nil
}

// offers says what the page may offer.
func (c *call) offers() any {
	img := c.Image()
	about := struct {
		Version   string   `json:"version"`
		Node      int32    `json:"node"`
		Session   string   `json:"session"`
		User      string   `json:"user,omitempty"`
		Addresses []string `json:"addresses"`
		Writes    bool     `json:"writes"`
		Tests     bool     `json:"tests"`
		Schemas   bool     `json:"schemas"`
		Security  bool     `json:"security"`
		Follows   bool     `json:"follows"`
		Links     bool     `json:"links"`
	}{Version: c.cfg.Version, Node: c.cfg.NodeID, Session: c.id, Writes: c.cfg.Writes, Tests: c.maySteer() == nil,
		Addresses: append([]string{}, c.cfg.Addresses()...), Schemas: c.cfg.Registry != nil,
		Security: len(c.cfg.Users) > 0 || c.cfg.Authorizer || img.NumACLs() > 0}
	about.Follows = c.cfg.Follows && (!c.caller.LoggedIn || c.needOnCluster(kmsg.ACLOperationAlter) == nil)
	about.Links = about.Follows && len(img.Links()) > 0
	for range img.ScramUsers() {
		about.Security = true
		break
	}
	if c.caller.LoggedIn {
		about.User = c.caller.Session.Principal.Name
	}
	return about
}
