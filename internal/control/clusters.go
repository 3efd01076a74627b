package control

import (
	"context"
	"io"
	"net/http"
	"strings"

	"github.com/kbroker/kbroker/internal/control/rest"
)

// Clusters runs further clusters in this process, each with a Control of its own.
type Clusters interface {
	// Make starts a cluster, unless there is one with its id.
	Make(ctx context.Context, r ClusterRequest) (ClusterInfo, error)
	// List lists the clusters by their ids.
	List() []ClusterInfo
	// Close ends a cluster and forgets its data.
	Close(id string) error
	// CloseWith waits until a cluster ends, and ends it itself if ctx ends first.
	CloseWith(ctx context.Context, id string)
	// Handler serves the calls for one of the clusters; nil if there is none with this id.
	Handler(id string) http.Handler
}

func (c *Control) clusterRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("POST", "/clusters",
			"Starts another cluster, of one or more brokers, in the same process. All calls exist "+
				"for it below /clusters/{id}.", c.makeCluster),
		rest.Call("GET", "/clusters", "Lists the clusters that POST /clusters has started.", c.listClusters),
		rest.Call("GET", "/clusters/{id}", "Shows a cluster.", c.showCluster),
		rest.Call("DELETE", "/clusters/{id}", "Ends a cluster and forgets its data.", c.deleteCluster),
		rest.Stream("GET", "/clusters/{id}/hold", "Never ends. When the caller's connection does, the cluster ends too, "+
			"so a test run that is killed leaves none behind.", "text/plain", c.holdCluster),
	}
}

// ClusterRequest says what a new cluster is like.
type ClusterRequest struct {
	ID      string            `json:"id,omitempty" jsonschema:"its name in paths: letters, digits, - and _; left out: a free one"`
	Brokers int               `json:"brokers,omitempty" jsonschema:"how many brokers there are, with the ids 1, 2 and so on; left out: 1"`
	Port    int               `json:"port,omitempty" jsonschema:"the port of broker 1; the others have the next ones. Left out: free ones"`
	Topics  []NewTopic        `json:"topics,omitempty" jsonschema:"topics to begin with, as for POST /topics"`
	Config  map[string]string `json:"config,omitempty" jsonschema:"Kafka's broker properties"`
}

// ClusterInfo is a cluster in this process.
type ClusterInfo struct {
	ID        string `json:"id"`
	Bootstrap string `json:"bootstrap" jsonschema:"bootstrap.servers for clients"`
	Control   string `json:"control" jsonschema:"where all calls exist for this cluster"`
	Registry  string `json:"registry" jsonschema:"the path of its schema registry"`
	Brokers   int    `json:"brokers"`
}

// errNoClusters refuses clusters in a process that can't have any.
var errNoClusters = &rest.Problem{Status: http.StatusConflict, Text: "this cluster can't start others (allowed: the " +
	"broker that the process was started for)"}

// makeCluster starts another cluster, and returns when it is ready. If there is one with its id, that one stays as it
// is.
func (c *Control) makeCluster(ctx context.Context, r ClusterRequest) (ClusterInfo, error) {
	if c.cfg.Clusters == nil {
		return ClusterInfo{}, errNoClusters
	}
	return c.cfg.Clusters.Make(ctx, r)
}

// listClusters lists the clusters that makeCluster has started.
func (c *Control) listClusters(context.Context, rest.Nothing) ([]ClusterInfo, error) {
	if c.cfg.Clusters == nil {
		return []ClusterInfo{}, nil
	}
	return c.cfg.Clusters.List(), nil
}

// ClusterRef names a cluster.
type ClusterRef struct {
	ID string `json:"id" jsonschema:"the cluster's id"`
}

// showCluster returns a cluster.
func (c *Control) showCluster(ctx context.Context, r ClusterRef) (ClusterInfo, error) {
	all, _ := c.listClusters(ctx, rest.Nothing{})
	ids := make([]string, 0, len(all))
	for _, info := range all {
		if info.ID == r.ID {
			return info, nil
		}
		ids = append(ids, info.ID)
	}
	return ClusterInfo{}, rest.Missing("cluster "+r.ID, ids)
}

// deleteCluster ends a cluster. If there is none, that is no error.
func (c *Control) deleteCluster(_ context.Context, r ClusterRef) (rest.Nothing, error) {
	if c.cfg.Clusters == nil {
		return rest.Nothing{}, nil
	}
	return rest.Nothing{}, c.cfg.Clusters.Close(r.ID)
}

// holdCluster ends a cluster when the caller is gone. It returns by itself if the cluster ends first.
func (c *Control) holdCluster(w http.ResponseWriter, r *http.Request, in ClusterRef) error {
	if _, err := c.showCluster(r.Context(), in); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/plain")
	_, _ = io.WriteString(w, "held\n")
	_ = http.NewResponseController(w).Flush() // if that fails, the caller is gone
	c.cfg.Clusters.CloseWith(r.Context(), in.ID)
	return nil
}

// withClusters passes on the calls below /clusters/{id} to that cluster, and all others to own.
func (c *Control) withClusters(own http.Handler) http.Handler {
	if c.cfg.Clusters == nil {
		return own
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if below, ok := strings.CutPrefix(r.URL.Path, "/clusters/"); ok {
			if id, call, more := strings.Cut(below, "/"); more && call != "hold" {
				if h := c.cfg.Clusters.Handler(id); h != nil {
					http.StripPrefix("/clusters/"+id, h).ServeHTTP(w, r)
					return
				}
				r = r.Clone(r.Context()) // the answer to GET /clusters/{id} says which clusters there are
				r.Method, r.URL.Path, r.URL.RawPath, r.URL.RawQuery = http.MethodGet, "/clusters/"+id, "", ""
			}
		}
		own.ServeHTTP(w, r)
	})
}
