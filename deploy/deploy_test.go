package deploy

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cli"
	"ottla/internal/node/config"
)

// Metrics of other programs, by whose documentation and source they are called so.
var foreign = []string{
	// Prometheus records these for each target and each alert.
	"up", "ALERTS",
	"jvm_memory_max_bytes", "jvm_memory_bytes_max", "jvm_memory_pool_collection_used_bytes", // jmx_exporter
	"vectorized_kafka_handler_requests_completed_total", "vectorized_cluster_producer_state_manager_evicted_producers",
	"vectorized_cluster_producer_state_manager_producer_manager_total_active_producers", // Redpanda /metrics
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func files(t *testing.T, pattern string) []string {
	t.Helper()
	out, err := filepath.Glob(pattern)
	if err != nil || len(out) == 0 {
		t.Fatalf("%s: %v %v", pattern, out, err)
	}
	return out
}

// known is every series that an expression may name.
func known(t *testing.T) map[string]bool {
	out := map[string]bool{}
	for _, name := range foreign {
		out[name] = true
	}
	descs := make(chan *prometheus.Desc)
	m := metrics.New()
	m.AddWithheld()
	metrics.NewStore().AddTo(m)
	metrics.NewDatabase().AddTo(m)
	metrics.NewTail().AddTo(m)
	metrics.NewBypassed(m).Set(map[string]int{})
	metrics.NewVolume(m)
	metrics.NewSchemas(m, func() float64 { return 0 })
	go func() {
		m.Registry().Describe(descs)
		close(descs)
	}()
	for d := range descs {
		out[regexp.MustCompile(`fqName: "([^"]+)"`).FindStringSubmatch(d.String())[1]] = true
	}
	for _, m := range regexp.MustCompile(`"(ottla_investigate_\w+)"`).FindAllStringSubmatch(read(t, "../internal/investigate/watch/metrics.go"), -1) {
		out[m[1]] = true
	}
	for _, m := range regexp.MustCompile(`(?m)^    name: (\S+)$`).FindAllStringSubmatch(read(t, "prometheus/jmx_exporter.yml"), -1) {
		out[m[1]] = true
	}
	for _, path := range files(t, "prometheus/*.rules.yml") {
		for _, m := range regexp.MustCompile(`- record: (\S+)`).FindAllStringSubmatch(read(t, path), -1) {
			out[m[1]] = true
		}
	}
	return out
}

// series are the names in an expression that are series: what is in braces, in parentheses after by and the like, in strings,
// and what is called, is none.
func series(expr string) []string {
	for _, not := range []string{`\{[^}]*\}`, `"[^"]*"`, `\b(by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)`, `\b[a-z_]+\s*\(`, `\[[^\]]*\]`, `\boffset\s+\w+`, `\b\d[\w.]*\b`} {
		expr = regexp.MustCompile(not).ReplaceAllString(expr, " ")
	}
	var out []string
	for _, word := range regexp.MustCompile(`[A-Za-z_][\w:]*`).FindAllString(expr, -1) {
		if !slices.Contains([]string{"and", "or", "unless", "by", "without", "on", "ignoring", "offset", "bool", "group_left", "group_right"}, word) {
			out = append(out, word)
		}
	}
	return out
}

// isPartOfHistogram reports whether name is one of the series of a histogram of durations.
func isPartOfHistogram(name string, exist map[string]bool) bool {
	m := regexp.MustCompile(`^(\w+_seconds)_(bucket|sum|count)$`).FindStringSubmatch(name)
	return m != nil && exist[m[1]]
}

func TestEverySeriesExists(t *testing.T) {
	exist, found := known(t), 0
	check := func(path, expr string) {
		for _, name := range series(expr) {
			found++
			if !exist[name] && !isPartOfHistogram(name, exist) {
				t.Errorf("%s: there is no series %s (in %s)", path, name, expr)
			}
		}
	}
	for _, path := range files(t, "prometheus/*.rules.yml") {
		for _, m := range regexp.MustCompile(`(?m)^\s+expr: (.*)$`).FindAllStringSubmatch(read(t, path), -1) {
			check(path, m[1])
		}
	}
	for _, path := range files(t, "grafana/*.json") {
		var dashboard struct {
			Panels []struct {
				Title   string
				Targets []struct{ Expr string }
			}
		}
		if err := json.Unmarshal([]byte(read(t, path)), &dashboard); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		for _, p := range dashboard.Panels {
			for _, target := range p.Targets {
				check(path+": "+p.Title, target.Expr)
			}
		}
	}
	if found < 60 {
		t.Errorf("only %d series were found: the test reads too little", found)
	}
}

func TestSeriesOfAnExpression(t *testing.T) {
	got := series(`sum without (shard) (rate(a:b_c{x="y", z=~"w.*"}[15m])) / on (cluster) group_left () (d_e offset 1w > 0) > 7 * 86400 and up == 1`)
	if want := []string{"a:b_c", "d_e", "up"}; !slices.Equal(got, want) {
		t.Errorf("want %v, got %v", want, got)
	}
}

// Every alert names a runbook that exists, and that runbook names the alert: whoever is woken has to see that it is the right page.
// The index has a row that leads from the alert to the same page.
func TestEveryAlertHasARunbook(t *testing.T) {
	index := read(t, "../docs/runbooks/README.md")
	runbook := regexp.MustCompile(`(?m)^ +runbook: (\S+)$`)
	for _, path := range files(t, "prometheus/*.rules.yml") {
		rules := strings.Split(read(t, path), "- alert: ")[1:]
		if len(rules) == 0 {
			t.Errorf("%s: no alert was found", path)
		}
		for _, rule := range rules {
			alert, _, _ := strings.Cut(rule, "\n")
			m := runbook.FindStringSubmatch(rule)
			if m == nil {
				t.Errorf("%s: %s names no runbook", path, alert)
			} else if page, err := os.ReadFile(filepath.Join("..", m[1])); err != nil {
				t.Errorf("%s: %s: %v", path, alert, err)
			} else if !strings.Contains(string(page), "`"+alert+"`") {
				t.Errorf("%s does not name its alert %s", m[1], alert)
			} else if !regexp.MustCompile("`" + alert + "`.*" + regexp.QuoteMeta("("+filepath.Base(m[1])+")")).MatchString(index) {
				t.Errorf("docs/runbooks/README.md has no row that leads from %s to %s", alert, m[1])
			}
		}
	}
}

// command is a call of ottla in text: up to what ends a shell's word list.
var command = regexp.MustCompile("(?m)(?:^|[ `\"])(?:ottla|\"\\$ottla\") (investigate|autopsy|storm)((?: [^\\s`;|&()#>]+)*)")

// Every command line of ottla in what is shipped is one that this ottla understands: with --help behind it, it does nothing.
func TestCommandsExist(t *testing.T) {
	var lines [][]string
	paths := slices.Concat(files(t, "*/*.yml"), files(t, "*/*.sh"), files(t, "../docs/runbooks/*.md"), files(t, "../internal/investigate/explain/pages/*.md"))
	for _, path := range paths {
		text := strings.ReplaceAll(read(t, path), "\\\n", " ")
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			lines = append(lines, append([]string{path, m[1]}, strings.Fields(m[2])...))
		}
		for _, m := range regexp.MustCompile(`(?m)^ +args:\n((?: +- .*\n)+)`).FindAllStringSubmatch(text, -1) {
			line := []string{path}
			for _, arg := range regexp.MustCompile(`(?m)^ +- (.*)$`).FindAllStringSubmatch(m[1], -1) {
				line = append(line, arg[1])
			}
			lines = append(lines, line)
		}
	}
	if len(lines) < 20 {
		t.Errorf("only %d command lines were found", len(lines))
	}
	for _, line := range lines {
		args := words(line[1:])
		var out bytes.Buffer
		if code := cli.Run(context.Background(), cli.Env{Args: append(args, "--help"), Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, FS: disk.OS()}); code != 0 {
			t.Errorf("%s: ottla %s: exit code %d: %.300s", line[0], strings.Join(args, " "), code, out.String())
		}
	}
}

// The data directory of the image and the service unit counts more than the file's, and so do the image's addresses: a server.properties
// has those of another machine. The environment counts more than all of them.
func TestSettingsOfThePackage(t *testing.T) {
	for path, packaged := range map[string]struct {
		args *regexp.Regexp
		data string // --data of the first releases, where installed brokers have their data
	}{
		"../Dockerfile":         {regexp.MustCompile(`(?m)^CMD \["(.*)"\]$`), "/data"},
		"systemd/ottla.service": {regexp.MustCompile(`(?m)^ExecStart=\S+ (.*)$`), "/var/lib/ottla"},
	} {
		text := read(t, path)
		line := packaged.args.FindStringSubmatch(text)
		if line == nil {
			t.Fatalf("%s: no command line", path)
		}
		var defaults []string
		if given := regexp.MustCompile(`(?m)^ENV (OTTLA_DEFAULTS=)"([^"]+)"`).FindStringSubmatch(text); given != nil {
			defaults = []string{given[1] + given[2]}
		}
		file := filepath.Join(t.TempDir(), "server.properties")
		check := func(want, properties string, environ ...string) {
			t.Helper()
			if err := os.WriteFile(file, []byte(properties), 0o600); err != nil {
				t.Fatal(err)
			}
			var out bytes.Buffer
			words := strings.Fields(strings.NewReplacer(`", "`, " ", "/etc/ottla/server.properties", file).Replace(line[1]))
			environ = slices.Concat(environ, defaults, []string{"OTTLA_CONFIG=" + file})
			code := cli.Run(context.Background(), cli.Env{Args: append(words, "--check-config"), Environ: environ, Stdout: &out, Stderr: &out})
			if code != 0 || !strings.Contains("\n"+out.String(), "\n"+want+"  (") {
				t.Errorf("%s: with %q and %q: exit code %d, want %s: %s", path, properties, environ, code, want, &out)
			}
		}
		installed := "log.dirs=" + packaged.data
		check(installed, "")
		check(installed, "log.dirs=/tmp/kraft-combined-logs\n") // Kafka's example files
		check(installed, "log.dirs=/tmp/kafka-logs\n")
		check(installed, "log.dirs=/srv/own\n")
		check("log.dirs=/srv/env", "log.dirs=/srv/own\n", "OTTLA_LOG_DIRS=/srv/env")
		if path == "../Dockerfile" {
			const local = "listeners=PLAINTEXT://localhost:9092\nadvertised.listeners=PLAINTEXT://kafka1:9092\nhttp.listener=127.0.0.1:9464\n"
			check("listeners=0.0.0.0:9092", local)
			check("advertised.listeners=localhost:0", local)
			check("http.listener=0.0.0.0:9464", local)
			check("listeners=0.0.0.0:9092", "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n")
		} else {
			check("listeners=OWN://127.0.0.1:9095", "listeners=OWN://127.0.0.1:9095\n")
			check("http.listener=off", "http.listener=off\n")
		}
		check("listeners=OWN://127.0.0.1:9095", "listeners=:1\n", "OTTLA_LISTENERS=OWN://127.0.0.1:9095")
		check("http.listener=off", "", "OTTLA_HTTP_LISTENER=off")
		check("advertised.listeners=h:1", "", "OTTLA_ADVERTISED_LISTENERS=h:1", "OTTLA_LISTENERS=:9092")
	}
}

// words puts something plain where a shell would put a value; prose behind a command ends it.
func words(line []string) []string {
	out := []string{line[0]}
	for i, w := range line[1:] {
		w = strings.Trim(w, `"',.:`)
		flag := strings.HasPrefix(w, "-")
		if strings.Contains(w, "$") || strings.Contains(w, "{") {
			w = "5s"
			if i > 0 && line[i] == "--heap" {
				w = "6g"
			}
		}
		if !flag && !strings.HasPrefix(line[i], "-") && !slices.Contains([]string{"watch", "explain"}, w) && regexp.MustCompile(`^[a-z]+$`).MatchString(w) {
			break
		}
		if w != "" {
			out = append(out, w)
		}
	}
	return out
}

// Every variable of a broker in what is shipped is one that this ottla understands.
func TestSettings(t *testing.T) {
	setting := regexp.MustCompile(`(OTTLA_\w+)(?:, value)?: "([^"]*)"`)
	pod := strings.NewReplacer("$(POD)", "ottla-0", "$(POD_NAMESPACE)", "streams")
	for file, brokers := range map[string]int{"kubernetes/broker.yml": 1, "compose-cluster.yaml": 3} {
		var environments [][]string
		for line := range strings.Lines(read(t, file)) {
			if strings.HasPrefix(strings.TrimSpace(line), "#") {
				continue
			}
			for i, found := range setting.FindAllStringSubmatch(line, -1) {
				if i == 0 && (brokers > 1 || environments == nil) {
					environments = append(environments, nil)
				}
				last := &environments[len(environments)-1]
				*last = append(*last, found[1]+"="+pod.Replace(found[2]))
			}
		}
		if len(environments) != brokers {
			t.Errorf("%s: %d brokers have settings, not %d", file, len(environments), brokers)
		}
		for _, environment := range environments {
			c, err := config.Load(config.Input{Environ: environment})
			if err != nil {
				t.Errorf("%s: %v", file, err)
			} else if len(environment) < 5 || c.Text("store") == "" {
				t.Errorf("%s: only %v was looked at", file, environment)
			}
		}
	}
}

// The Compose files offer the schema registry as lines to uncomment.
func TestSettingsOfTheRegistry(t *testing.T) {
	setting := regexp.MustCompile(`# +(OTTLA_SCHEMA_REGISTRY_\w+): "?([^"\n]*)`)
	for _, file := range []string{"compose.yaml", "compose-cluster.yaml"} {
		var environment []string
		for _, found := range setting.FindAllStringSubmatch(read(t, file), -1) {
			environment = append(environment, found[1]+"="+found[2])
		}
		if c, err := config.Load(config.Input{Environ: environment}); err != nil || c.Text("schema.registry.listener") == "" {
			t.Errorf("%s: %v gives the error %v; want a registry with a listener", file, environment, err)
		}
	}
}
