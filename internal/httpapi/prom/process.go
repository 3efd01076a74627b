package prom

// process is what the system reports about this process. A field is -1 if it is not available.
type process struct {
	cpuSeconds, openFiles, maxFiles   float64
	virtual, maxVirtual, resident     float64 // in bytes
	startSeconds                      float64 // Unix time
	networkReceived, networkSentBytes float64
}

// AddProcess adds the metrics of this process. The names match those of Prometheus' client library.
func (p *Page) AddProcess() {
	s := process{-1, -1, -1, -1, -1, -1, -1, -1, -1}
	s.read()
	for _, m := range []struct {
		add        func(*Metric, float64, ...string)
		v          float64
		name, help string
	}{
		{p.Counter, s.cpuSeconds, "process_cpu_seconds_total", "CPU time that the process has used."},
		{p.Gauge, s.openFiles, "process_open_fds", "Files and connections that are open."},
		{p.Gauge, s.maxFiles, "process_max_fds", "Limit on open files and connections."},
		{p.Gauge, s.virtual, "process_virtual_memory_bytes", "Address space of the process."},
		{p.Gauge, s.maxVirtual, "process_virtual_memory_max_bytes", "Limit on the address space of the process."},
		{p.Gauge, s.resident, "process_resident_memory_bytes", "Physical memory of the process."},
		{p.Gauge, s.startSeconds, "process_start_time_seconds", "When the process started, in seconds since 1970."},
		{p.Counter, s.networkReceived, "process_network_receive_bytes_total",
			"Bytes received in the process's network namespace."},
		{p.Counter, s.networkSentBytes, "process_network_transmit_bytes_total",
			"Bytes sent in the process's network namespace."},
	} {
		if m.v >= 0 {
			m.add(New(m.name, m.help), m.v)
		}
	}
}
