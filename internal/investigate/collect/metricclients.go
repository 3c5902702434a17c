package collect

import (
	"regexp"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/clientlog"
)

// metricClients counts the clients that appear in a broker's metrics. Kafka has two kinds of MBeans for them:
//
//   - kafka.server:type=Produce,user=..,client-id=.. exists for each client that wrote within the last hour, if quotas
//     are enabled.
//   - kafka.server:type=socket-server-metrics,clientSoftwareName=..,clientSoftwareVersion=.. counts open connections,
//     since Kafka 2.4.
//
// Exporters put the type into the series name or into a label, and spell the labels in many ways.
type metricClients struct {
	from  string
	tally *clientlog.Tally
	seen  int
}

var metricLabel = regexp.MustCompile(`([A-Za-z_][A-Za-z0-9_]*)="((?:[^"\\]|\\.)*)"`)

var metricEscapes = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\n`, "\n")

// line counts the client that one line of metrics describes, if any. It does nothing if m is nil.
func (m *metricClients) line(line, series string, value float64) {
	if m == nil || !strings.HasPrefix(series, "kafkaserver") || !strings.Contains(series, "client") {
		return
	}
	name, text, _ := strings.Cut(line, "{")
	labels := map[string]string{}
	writes := strings.Contains(strings.ToLower(name), "produce")
	for _, l := range metricLabel.FindAllStringSubmatch(text, 20) {
		key := strings.ToLower(strings.ReplaceAll(l[1], "_", ""))
		labels[key] = metricEscapes.Replace(l[2])
		// A client or a user may itself be called Produce, so those two labels do not show the type.
		writes = writes || (l[2] == "Produce" && key != "clientid" && key != "user")
	}
	software := clients.Software(labels["clientsoftwarename"], labels["clientsoftwareversion"])
	switch {
	case software != "" && value > 0 && strings.Contains(series, "connections"):
		m.tally.Of(clientlog.Client{From: m.from, Software: software}).Connections += int64(min(value, 1<<40))
	case writes && labels["clientid"]+labels["user"] != "":
		m.tally.Of(clientlog.Client{
			From:      m.from,
			ClientID:  labels["clientid"],
			Principal: clients.User(labels["user"]),
		})
	default:
		return
	}
	m.seen++
}
