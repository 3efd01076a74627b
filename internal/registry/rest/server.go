package rest

func (q *request) clusterID() (any, error) {
	id, err := q.cfg.Registry.ClusterID(q.http.Context())
	clusters := map[string]string{"kafka-cluster": id, "schema-registry-cluster": "schema-registry"}
	return map[string]any{"scope": map[string]any{"path": []string{}, "clusters": clusters}}, err
}

func (q *request) serverVersion() (any, error) {
	return map[string]string{"version": q.cfg.Version, "commitId": "unknown"}, nil
}
