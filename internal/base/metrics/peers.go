package metrics

import "github.com/prometheus/client_golang/prometheus"

// Peers holds the metrics for the cooperation of a cluster's brokers.
type Peers struct {
	ContactAge prometheus.Gauge // in seconds
	Revision   prometheus.Gauge
	Volumes    prometheus.Gauge // open on this broker
	Unserved   prometheus.Gauge // set by the controller

	calls *prometheus.CounterVec
}

func newPeers() *Peers {
	gauge := func(name, help string) prometheus.Gauge { return prometheus.NewGauge(gaugeOpts("", name, help)) }
	return &Peers{
		ContactAge: gauge("controller_contact_age_seconds", "Time since this broker's copy of the catalog was last known to be complete. At 30 seconds, it stops accepting clients."),
		Revision:   gauge("catalog_revision", "Revision of this broker's copy of the topics, configuration, users, ACLs and quotas. It rises with each change."),
		Volumes:    gauge("volumes_served", "Volumes that are open on this broker."),
		Unserved:   gauge("volumes_unserved", "Volumes that no broker serves. Only the controller counts them; other brokers report 0."),
		calls: prometheus.NewCounterVec(counterOpts("peer", "calls_total",
			"Calls that this broker has made to brokers of its cluster, by name and result."),
			[]string{"call", "result"}),
	}
}

// Called counts a finished call. name must be a constant of the program, so that the label values are bounded.
func (p *Peers) Called(name string, err error) {
	// Create both series at the first call, so that a query sees the first failure as an increase.
	succeeded := p.calls.WithLabelValues(name, "success")
	failed := p.calls.WithLabelValues(name, "failure")
	if err == nil {
		succeeded.Inc()
	} else {
		failed.Inc()
	}
}
