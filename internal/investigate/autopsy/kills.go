package autopsy

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"time"

	"ottla/internal/investigate/logline"
)

// This file finds the processes that the kernel has killed for lack of memory. Java logs nothing in that case.

// killsMax is the number of kills that are kept of one text, from the last. A crash loop causes about 300 a day.
const killsMax = 1_000

// Kill is the end of a process or a container by the kernel's OOM killer.
type Kill struct {
	Path   string    `json:"path"`
	Victim string    `json:"victim"`
	At     time.Time `json:"at"` // zero if unknown
	// Machine is set if the whole machine had no memory left, whatever the limit of the process was.
	Machine  bool  `json:"machine,omitempty"`
	Limit    int64 `json:"limit_bytes,omitempty"`
	Resident int64 `json:"resident_bytes,omitempty"`
	// Broker is set if the victim was this broker, and Dismissed is the reason for which the kill does not matter. With
	// neither, it may have been this broker.
	Broker    bool   `json:"broker,omitempty"`
	Dismissed string `json:"dismissed,omitempty"`

	container       *container // nil if unknown
	command, cgroup string     // only from the kernel's lines
	virtual         int64      // the size of the address space in bytes
}

// These match the kernel's report of one kill (mm/oom_kill.c and mm/memcontrol.c). killedProcess is its last line.
var (
	cgroupLimit   = regexp.MustCompile(`memory: usage \d+kB, limit (\d{1,12})kB`)
	victimCgroup  = regexp.MustCompile(`(?:task_memcg=|Task in )(/[^\s,]{0,1000})`)
	killedProcess = regexp.MustCompile(`Killed process (\d{1,10})(?:, UID \d+,)? \(([^)]{1,16})\)`)
	virtualSize   = regexp.MustCompile(`total-vm:(\d{1,12})kB`)
	residentSize  = regexp.MustCompile(`anon-rss:(\d{1,12})kB`)
)

var (
	// killedPodRow matches a row of kubectl get pods.
	killedPodRow = regexp.MustCompile(`(\S{1,253})\s+\d+/\d+\s+` + oomKilled)
	killedField  = regexp.MustCompile(`[Rr]eason\W+` + oomKilled + `|` + oomKilled + `\W+true`)
)

// killLine reads a line about a kill. It reports whether the line is known not to be the broker's own.
func (p *textParser) killLine(l logline.Line) bool {
	has := func(s string) bool { return bytes.Contains(l.Text, []byte(s)) }
	k := &p.kill
	switch {
	case has("invoked oom-killer"):
		*k = Kill{}
	case has("memory: usage "):
		kib, _ := find(cgroupLimit, l.Text)
		k.Limit = kib << 10
	case has("task_memcg="), has("killed as a result of limit"):
		if m := victimCgroup.FindSubmatch(l.Text); m != nil {
			k.cgroup = string(m[1])
		}
	case has("Kill process "), has("Killed process "): // Older kernels print both, with the cause in the first.
		k.Machine = k.Machine || has("Out of memory")
		if m := killedProcess.FindSubmatch(l.Text); m != nil {
			virtual, _ := find(virtualSize, l.Text)
			resident, _ := find(residentSize, l.Text)
			k.virtual = virtual << 10
			k.Resident = resident << 10
			k.command = string(m[2])
			p.endKill("process "+string(m[1])+" ("+k.command+")", l.At)
		}
	case has(oomKilled):
		if m := killedPodRow.FindSubmatch(l.Text); m != nil {
			k.container = &container{pod: string(m[1])}
			p.endKill(k.container.String(), l.At)
		} else if killedField.Match(l.Text) {
			p.endKill("a container", l.At)
		}
	default:
		return string(l.From) == "kernel"
	}
	return true
}

func (p *textParser) endKill(victim string, at time.Time) {
	p.kill.Path = p.log.Path
	p.kill.Victim = victim
	p.kill.At = at
	if len(p.log.kills) == killsMax {
		p.log.kills = p.log.kills[1:]
	}
	p.log.kills = append(p.log.kills, p.kill)
	p.kill = Kill{}
}

// addKills records the kills in a text, and the containers that it describes.
func (r *reader) addKills(log *TextLog, containers []container) {
	if slices.ContainsFunc(containers, func(c container) bool { return c.killed }) { // They replace the single lines.
		log.kills = slices.DeleteFunc(log.kills, func(k Kill) bool { return k.command == "" })
	}
	brokerHeap := int64(0)
	for i := range containers {
		c := &containers[i]
		if c.killed {
			log.kills = append(log.kills, Kill{Path: log.Path, Victim: c.String(), At: c.killedAt, container: c})
		}
		switch {
		case c.role() == byServer:
			brokerHeap = c.heap
		case c.role().foreign() && c.heap == log.HeapMax:
			log.HeapMax = 0
		}
	}
	log.HeapMax = cmp.Or(brokerHeap, log.HeapMax)
	r.out.containers = append(r.out.containers, containers...)
	r.out.kills = append(r.out.kills, log.kills...)
}
