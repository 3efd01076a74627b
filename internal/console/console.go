// Package console serves the web console at /ui and its API under /ui/api. The browser application, called "the page"
// here, consists of plain ES modules in the directory page/, which need no build step. index.html is sent with the
// style sheet inlined, along with the modules and API responses that the first view needs. The API is private to the
// page and changes with it.
//
// The console reads its broker's metadata and health, and requests the rest with the Kafka protocol, over inter-broker
// connections. It therefore sees the whole cluster from any broker. Its requests bypass injected faults, quotas and the
// request log. Brokers do not check ACLs on inter-broker connections, so the console itself checks the caller's ACLs in
// each API call, as Kafka would.
//
// Lists are searched, sorted and paginated on the server. The console starts no background work until the first API
// call, and consumer lag is sampled only while the page is open.
package console

import (
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/registry"
)

// Cluster is one broker's view of the cluster, valid until that broker stops or is reset through the control API.
// Implementations must be comparable with ==, because the console compares them to detect a restart or reset.
type Cluster interface {
	Image() *metadata.Image
	// Connect returns a dialer for Kafka connections to any broker, including this one. Connect is called only once.
	// Requests on these connections bypass ACLs.
	Connect() func(ctx context.Context, node int32) (net.Conn, error)
	// Context is canceled when this Cluster is no longer valid.
	Context() context.Context
	// NowMillis returns the timestamp for records that the console produces.
	NowMillis() int64
}

// Config configures a Console.
type Config struct {
	Version string
	NodeID  int32
	// Writes allows the console to make changes.
	Writes bool
	// Cluster returns the cluster, or nil while the broker is not running.
	Cluster func() Cluster
	Health  Health
	// Addresses returns the addresses of the broker's client listeners.
	Addresses func() []string
	// Journal is the request log, or nil if the control API is disabled.
	Journal *journal.Journal
	// Registry is the schema registry; nil if it is disabled. SchemaTopic is the topic in which it stores schemas.
	Registry    *registry.Registry
	SchemaTopic string
	// Follows is set if the broker serves the cluster link API at /follow.
	Follows bool
	// Users are the names of the users defined with --user. Authorizer is set if ACLs are enforced.
	Users      []string
	Authorizer bool
	// Go runs f in a goroutine that the broker waits for when it stops.
	Go func(f func())
}

// Console serves the page and its API. Requests must already be authenticated.
type Console struct {
	cfg     Config
	page    func() *page
	handler func() http.Handler
	readers chan struct{} // semaphore for the calls that read records

	mu      sync.Mutex
	session *session
}

// New creates a Console without starting anything.
func New(cfg Config) *Console {
	c := &Console{cfg: cfg, page: sync.OnceValue(newPage), readers: make(chan struct{}, maxReaders)}
	c.handler = sync.OnceValue(c.routes)
	return c
}

// ServeHTTP serves the paths under /ui.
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
	shows := func(pattern string, f func(*call) (any, error)) { mux.Handle(pattern, c.serveJSON(f)) }
	changes := func(pattern string, f func(*call) (any, error)) { mux.Handle(pattern, c.serveJSON(c.requireWrites(f))) }

	shows("GET /ui/api/about", (*call).about)
	shows("GET /ui/api/health", (*call).showHealth)
	shows("GET /ui/api/cluster", (*call).showCluster)
	shows("GET /ui/api/topics", (*call).listTopics)
	shows("GET /ui/api/topic", (*call).showTopic)
	shows("GET /ui/api/topic/problems", (*call).showTopicProblems)
	shows("GET /ui/api/topic/settings", (*call).showSettings)
	shows("GET /ui/api/topic/readers", (*call).showConsumers)
	shows("GET /ui/api/topic/producers", (*call).showProducers)
	changes("POST /ui/api/topics", (*call).createTopic)
	changes("DELETE /ui/api/topic", (*call).deleteTopic)
	changes("POST /ui/api/topic/settings", (*call).changeSetting)
	changes("POST /ui/api/topic/partitions", (*call).addPartitions)
	changes("POST /ui/api/topic/empty", (*call).emptyTopic)

	// This search uses POST, because the offsets of all partitions may not fit into a URL.
	shows("POST /ui/api/records/search", limitReaders((*call).searchRecords))
	shows("POST /ui/api/records/outcomes", limitReaders((*call).showOutcomes))
	shows("GET /ui/api/records/download", limitReaders((*call).downloadRecords))
	shows("GET /ui/api/record", limitReaders((*call).showRecord))
	shows("GET /ui/api/record/bytes", limitReaders((*call).downloadBytes))
	changes("POST /ui/api/records", limitReaders((*call).sendRecord))

	shows("GET /ui/api/groups", (*call).listGroups)
	shows("GET /ui/api/group", (*call).showGroup)
	shows("GET /ui/api/group/records", limitReaders((*call).showNearbyRecords))
	shows("GET /ui/api/group/plan", (*call).planOffsets)
	shows("GET /ui/api/group/plan/resume", limitReaders((*call).planResume))
	changes("POST /ui/api/group/offsets", (*call).moveOffsets)
	changes("POST /ui/api/group/evict", (*call).evictMembers)
	changes("DELETE /ui/api/group", (*call).deleteGroup)

	shows("GET /ui/api/requests", (*call).listRequests)
	shows("GET /ui/api/requests/revised", (*call).reviseRequests)
	shows("GET /ui/api/request", (*call).showRequest)
	shows("GET /ui/api/clients", (*call).listClients)
	shows("GET /ui/api/words", (*call).formChoices)
	shows("GET /ui/api/subjects", (*call).listSubjects)
	shows("GET /ui/api/skeleton", (*call).showSkeleton)
	shows("GET /ui/api/disks", (*call).listDisks)
	shows("GET /ui/api/users", (*call).listUsers)
	shows("GET /ui/api/rights", (*call).listACLs)
	return mux
}

// session is the console's state for one Cluster.
type session struct {
	*kafka
	// id lets the page detect that the broker was restarted or reset.
	id     string
	groups *groupSampler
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
		s := &session{kafka: k, id: rand.Text(), groups: newGroupSampler(k)}
		c.cfg.Go(func() {
			// Closing the client interrupts the pending requests of the group sampler.
			defer context.AfterFunc(cluster.Context(), k.client.Close)()
			s.groups.run(cluster.Context())
			k.client.Close()
		})
		c.session = s
	}
	return c.session
}

// about returns information about the broker and the caller. The page polls this endpoint, so each call also shows that
// the page is still open and keeps lag sampling running.
func (c *call) about() (any, error) {
	c.groups.keepWatching()
	return c.features(), nil
}

// isAdmin reports whether the caller may use the request log and the control API.
func (c *call) isAdmin() bool {
	return !c.caller.LoggedIn || c.caller.MayOnCluster(kmsg.ACLOperationAlter)
}

// features describes the broker, the caller, and the features that the page may offer to this caller.
func (c *call) features() any {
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
		Admin     bool     `json:"admin"`
		Follows   bool     `json:"follows"`
		Links     bool     `json:"links"`
		Clients   bool     `json:"clients"`
		// Restricted is set if ACLs may hide topics and groups from the caller.
		Restricted bool `json:"restricted"`
	}{Version: c.cfg.Version, Node: c.cfg.NodeID, Session: c.id, Writes: c.cfg.Writes,
		Addresses: append([]string{}, c.cfg.Addresses()...), Schemas: c.cfg.Registry != nil,
		Security: len(c.cfg.Users) > 0 || c.cfg.Authorizer || img.NumACLs() > 0}
	about.Admin = c.isAdmin()
	about.Clients = c.caller.MayOnCluster(kmsg.ACLOperationDescribe)
	about.Restricted = c.cfg.Authorizer && c.caller.LoggedIn
	about.Tests = c.cfg.Journal != nil && about.Admin
	about.Follows = c.cfg.Follows && c.caller.MayAdminister(config.APILinks)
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
