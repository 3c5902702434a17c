package autopsy

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"ottla/internal/base/phrase"
	"ottla/internal/base/userfile"
	"ottla/internal/investigate/logline"
)

// This file reads what kubectl and docker print about containers.

const (
	oomKilled = "OOMKilled"
	// descriptionBytesMax allows for the descriptions of a few hundred pods in one file.
	descriptionBytesMax = 4 << 20
)

// A container is one container of a pod, or of Docker.
type container struct {
	name, pod   string
	podID       string
	podCreated  time.Time
	ids         []string // of its current run and the one before
	limit, heap int64    // in bytes; 0 if unknown
	init        bool     // an init container, which is never the broker
	killed      bool
	killedAt    time.Time
}

var (
	descriptionSign = regexp.MustCompile(`(?m)\b[Cc]ontainers"? ?:|` + oomKilled)
	manifestStart   = regexp.MustCompile(`(?m)^\s*(\[\s*)?\{|^ *(apiVersion|kind|items|metadata):`)
	surrogate       = regexp.MustCompile(`(?i)\\ud[89a-f][0-9a-f]{2}`)
	containerID     = regexp.MustCompile(`[0-9a-f]{64}`)
	memoryQuantity  = regexp.MustCompile(`^([\d.]+(?:e\d+)?)([a-zA-Z]*)$`)
	quantityUnits   = map[string]float64{
		"": 1, "m": 1e-3, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12,
		"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40,
	}
)

// pastedForms undoes what chats, tickets and editors do to a pasted text.
var pastedForms = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\u00a0", " ", "\t", "  ", "\n```", "\n#")

// descriptionIn returns the text of a file that may describe containers, or "". head is the start of the file. It
// ignores errors, because the file is also read line by line, which reports them.
func descriptionIn(f *file, head []byte) string {
	text, _ := userfile.Text(head[:len(head)&^3])
	if !descriptionSign.Match(text) {
		return ""
	}
	if len(head) == headBytes && f.again() {
		head, _ = readHead(f, descriptionBytesMax)
	}
	text, _ = userfile.Text(head)
	return pastedForms.Replace(string(text))
}

// containersIn returns the containers that a text describes, up to its first syntax error.
func containersIn(text string) []container {
	out := describedContainers(text)
	start := manifestStart.FindStringIndex(text)
	if out != nil || start == nil {
		return out
	}
	// JSON is YAML too, except for its escapes of surrogates, which no name has.
	documents := yaml.NewDecoder(strings.NewReader(surrogate.ReplaceAllString(text[start[0]:], `\ufffd`)))
	for {
		var m manifest
		if documents.Decode(&m) != nil {
			return out
		}
		out = append(out, m.containers()...)
	}
}

// describedContainers parses the output of kubectl describe pod.
func describedContainers(text string) (out []container) {
	type heading struct {
		key    string
		indent int
	}
	var path []heading
	pod := ""
	reason := ""
	for line := range strings.Lines(text) {
		key, value, isField := strings.Cut(strings.TrimSpace(line), ":")
		if !isField {
			continue
		}
		value = strings.TrimSpace(value)
		indent := strings.Index(line, key)
		path = slices.DeleteFunc(path, func(h heading) bool { return h.indent >= indent })
		path = append(path, heading{key, indent})
		isInit := path[0].key == "Init Containers"
		if len(path) == 1 && key == "Name" {
			pod = value
		}
		if len(path) == 1 || (path[0].key != "Containers" && !isInit) {
			continue
		}
		if len(path) == 2 {
			out = append(out, container{name: key, pod: pod, init: isInit})
		}
		c := &out[len(out)-1]
		switch {
		case key == "Container ID":
			c.ids = containerID.FindAllString(value, 1)
		case key == "Reason":
			reason = value
			c.addExit(reason, "")
		case key == "Finished":
			c.addExit(reason, value)
			reason = ""
		case key == "memory" && path[len(path)-2].key == "Limits":
			c.limit = quantityBytes(value)
		default:
			c.addVariable(value)
		}
	}
	return out
}

// addExit records the end of one run of the container.
func (c *container) addExit(reason, finished string) {
	if reason != oomKilled {
		return
	}
	c.killed = true
	if at := timeOf(finished); at.After(c.killedAt) {
		c.killedAt = at
	}
}

// addVariable reads the heap size from the value of an environment variable.
func (c *container) addVariable(value string) {
	if m := flagXmx.FindStringSubmatch(value); m != nil {
		c.heap, _ = phrase.ParseSize(m[1]) // An invalid size is unknown.
	}
}

// timeOf returns the zero time if s is no date.
func timeOf(s string) time.Time {
	at, _, _, _ := logline.Time([]byte(s))
	return at
}

// quantityBytes converts a quantity of Kubernetes, such as 1Gi or 1500M. It returns 0 if s is none.
func quantityBytes(s string) int64 {
	m := memoryQuantity.FindStringSubmatch(s)
	if m == nil {
		return 0
	}
	n, err := strconv.ParseFloat(m[1], 64)
	if err != nil {
		return 0
	}
	return int64(min(n*quantityUnits[m[2]], 1<<52))
}

// A manifest is a pod, a container of docker inspect, or a list of either.
type manifest struct {
	Items    []manifest
	Metadata struct {
		Name, UID string
		Created   string `yaml:"creationTimestamp"`
	}
	Spec   struct{ Containers []containerSpec }
	Status struct {
		Containers []containerStatus `yaml:"containerStatuses"`
		Init       []containerStatus `yaml:"initContainerStatuses"`
	}
	Docker inspected `yaml:",inline"`
}

type containerSpec struct {
	Name      string
	Env       []struct{ Value string }
	Resources struct{ Limits struct{ Memory string } }
}

type containerStatus struct {
	Name      string
	ID        string `yaml:"containerID"`
	State     containerState
	LastState containerState `yaml:"lastState"`
}

type containerState struct {
	Terminated struct {
		Reason   string
		ID       string `yaml:"containerID"`
		Finished string `yaml:"finishedAt"`
	}
}

// inspected has the fields of docker inspect.
type inspected struct {
	ID    string `yaml:"Id"`
	Name  string `yaml:"Name"`
	State struct {
		Killed   bool   `yaml:"OOMKilled"`
		Finished string `yaml:"FinishedAt"`
	} `yaml:"State"`
	Host struct {
		Memory int64 `yaml:"Memory"`
	} `yaml:"HostConfig"`
	Config struct {
		Env []string `yaml:"Env"`
	} `yaml:"Config"`
}

// UnmarshalYAML accepts an array as a list. This form of the method keeps the decoder's limits on aliases.
func (m *manifest) UnmarshalYAML(decode func(any) error) error {
	type fields manifest
	if decode(&m.Items) == nil {
		return nil
	}
	return decode((*fields)(m))
}

func (m *manifest) containers() (out []container) {
	for i := range m.Items {
		out = append(out, m.Items[i].containers()...)
	}
	if m.Docker.ID != "" {
		out = append(out, m.Docker.container())
	}
	for i, status := range slices.Concat(m.Status.Containers, m.Status.Init) {
		c := container{
			name:       status.Name,
			pod:        m.Metadata.Name,
			podID:      m.Metadata.UID,
			podCreated: timeOf(m.Metadata.Created),
			ids:        containerID.FindAllString(status.ID+" "+status.LastState.Terminated.ID, -1),
			init:       i >= len(m.Status.Containers),
		}
		for _, state := range []containerState{status.State, status.LastState} {
			c.addExit(state.Terminated.Reason, state.Terminated.Finished)
		}
		for _, spec := range m.Spec.Containers {
			if spec.Name != c.name {
				continue
			}
			c.limit = quantityBytes(spec.Resources.Limits.Memory)
			for _, variable := range spec.Env {
				c.addVariable(variable.Value)
			}
		}
		out = append(out, c)
	}
	return out
}

func (d *inspected) container() container {
	c := container{name: strings.TrimPrefix(d.Name, "/"), ids: []string{d.ID}, limit: d.Host.Memory}
	if d.State.Killed {
		c.addExit(oomKilled, d.State.Finished)
	}
	for _, variable := range d.Config.Env {
		c.addVariable(variable)
	}
	return c
}

// companionName matches the programs that usually run next to a broker.
var companionName = regexp.MustCompile(`exporter|proxy|sidecar|operator|fluent|filebeat|cruise-control|[-_]ui\b`)

// role returns byServer if the container is named like a broker, another process if it is named like that, or else 0.
func (c *container) role() process {
	name := cmp.Or(c.name, c.pod)
	words := nameWords.FindAllString(name, -1)
	switch {
	case c.init, nameSign(name).foreign(), nameSign(c.pod).foreign():
		return byOther
	case len(words) > 0 && nameSigns[words[len(words)-1]] == byServer:
		return byServer
	case companionName.MatchString(name):
		return byOther
	}
	return 0
}

func (c *container) String() string {
	switch {
	case c.pod == "":
		return "container " + c.name
	case c.name == "":
		return "a container of pod " + c.pod
	}
	return "container " + c.name + " of pod " + c.pod
}
