package autopsy

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
)

// This file decides whether a kill concerns this broker, and words the result.

const (
	// killAgeMax is how long a broker must have run after a kill for that to be past. It exceeds zoneMax.
	killAgeMax = 24 * time.Hour
	// killSlack is the longest time between a kill and the broker's last line, or its next start, that links them.
	killSlack = 2 * time.Minute
	// sameKill is the longest time between the kernel's line and the exit of the container.
	sameKill = 5 * time.Second
	// offHeapMin is the least memory that is advised in addition to the heap, in bytes.
	offHeapMin = 1 << 30
)

var (
	cgroupPod = regexp.MustCompile(`pod([0-9a-f]{8}(?:[-_][0-9a-f]{4,12}){4})`)
	// ordinalName matches the name of a pod of a StatefulSet.
	ordinalName = regexp.MustCompile(`^(.+)-(\d+)$`)
)

// An identity has the facts about the broker with which a kill is compared.
type identity struct {
	*remains
	host    string      // the first label of its advertised host name
	last    time.Time   // its last sign of life
	brokers []container // those that are named like a broker
}

func (r *remains) identity() *identity {
	s := &identity{remains: r}
	for i := range r.e.Logs { // The newest is the last.
		l := &r.e.Logs[i]
		s.host = cmp.Or(l.host, s.host)
		if l.writer != 0 || l.Starts > 0 || l.HeapSize > 0 {
			s.last = l.Last
		}
	}
	if written := msTime(newestWrite(r.e)); written.After(s.last) {
		s.last = written
	}
	s.brokers = slices.DeleteFunc(slices.Clone(r.e.containers), func(c container) bool { return c.role() != byServer })
	return s
}

// judgeKills sets r.kills, and r.kill to the latest of those that most surely hit this broker.
func (r *remains) judgeKills() {
	s := r.identity()
	r.kills = slices.Clone(r.e.kills)
	slices.SortStableFunc(r.kills, func(a, b Kill) int { return a.At.Compare(b.At) })
	for i := range r.kills {
		k := &r.kills[i]
		k.container = cmp.Or(k.container, s.containerOf(k))
		if k.container != nil {
			k.Limit = cmp.Or(k.Limit, k.container.limit)
		}
		k.Dismissed = s.dismissal(k)
		if k.Dismissed != "" {
			continue
		}
		k.Broker = s.named(k) || (k.command != "" && s.interrupted(k, 0))
		// Of two reports of one kill, only the kernel's shows whether the limit was the cause.
		repeats := r.kill != nil && r.kill.command != "" && r.kill.Broker && k.At.Sub(r.kill.At) <= sameKill
		if r.kill == nil || (k.Broker && !repeats) || !r.kill.Broker {
			r.kill = k
		}
	}
	r.scan.Killed = r.kill != nil
}

// containerOf returns the container in which the kernel has killed a process, or nil.
func (s *identity) containerOf(k *Kill) (found *container) {
	id := containerID.FindString(k.cgroup)
	for i := range s.e.containers {
		c := &s.e.containers[i]
		if slices.Contains(c.ids, id) {
			return c
		}
		if !k.At.IsZero() && k.At.Sub(c.killedAt).Abs() <= sameKill {
			found = c
		}
	}
	return found
}

// dismissal returns the reason for which a kill does not explain the state of this broker, or "".
func (s *identity) dismissal(k *Kill) string {
	c := k.container
	service := k.service()
	startedBefore := !s.started.IsZero() && s.started.Before(k.At)
	switch {
	case k.command != "" && k.command != "java" && k.command != "kafka.Kafka", service.role().foreign():
		return "the victim is another program"
	case k.virtual > 0 && k.virtual < s.heap.Max: // A JVM reserves the addresses of its whole heap.
		return "the victim was smaller than the broker's heap"
	case c != nil && (c.role().foreign() || (c.role() == 0 && len(s.brokers) > 0)):
		return "the victim is not the broker's container"
	case s.inOtherPod(k):
		return "the victim is not in this broker's pod"
	case !k.At.IsZero() && s.last.Sub(k.At) > killAgeMax:
		return "the broker still ran " + phrase.Duration(s.last.Sub(k.At)) + " later"
	case startedBefore && s.last.After(k.At) && !s.named(k) && !s.interrupted(k, zoneMax):
		return "the broker kept running"
	}
	return ""
}

// service returns the systemd service of the victim, as a container. Its name is empty if there is none.
func (k *Kill) service() container {
	if name, isService := strings.CutSuffix(k.cgroup, ".service"); isService {
		return container{name: name}
	}
	return container{}
}

// named reports whether the name of the victim's container or service shows that it was this broker.
func (s *identity) named(k *Kill) bool {
	c := cmp.Or(k.container, new(k.service()))
	if c.name == "" || c.role() != byServer {
		return false
	}
	hasNumbers := s.scan.Brokers[0].ID >= 0 && ordinalName.MatchString(c.pod)
	isOther := func(b container) bool { return b.String() != c.String() }
	return s.owns(*c) || (!hasNumbers && !slices.ContainsFunc(s.brokers, isOther))
}

// owns reports whether a container has the broker's host name, or its pod has the broker's id as its ordinal.
func (s *identity) owns(c container) bool {
	return cmp.Or(c.pod, c.name) == s.host || strings.HasSuffix(c.pod, fmt.Sprintf("-%d", s.scan.Brokers[0].ID))
}

func (s *identity) inOtherPod(k *Kill) bool {
	if c := k.container; c != nil {
		pod := ordinalName.FindStringSubmatch(c.pod)
		host := ordinalName.FindStringSubmatch(s.host)
		if pod != nil && host != nil && pod[1] == host[1] {
			return c.pod != s.host
		}
		// Some charts add a number to the ordinal, so the time of the kill outranks the id.
		return !s.owns(*c) && slices.ContainsFunc(s.brokers, s.owns) && !s.interrupted(k, zoneMax)
	}
	m := cgroupPod.FindStringSubmatch(k.cgroup)
	if m == nil || len(s.brokers) == 0 {
		return false
	}
	// A pod that was recreated after the kill has a new id.
	return !slices.ContainsFunc(s.brokers, func(c container) bool {
		return c.podID == "" || c.podID == strings.ReplaceAll(m[1], "_", "-") || c.podCreated.After(k.At)
	})
}

// interrupted reports whether the broker's files end, or it started again, at the time of a kill. The time zones of the
// files may differ by up to offsetMax.
func (s *identity) interrupted(k *Kill, offsetMax time.Duration) bool {
	return !k.At.IsZero() && slices.ContainsFunc([]time.Time{s.last, s.started}, func(t time.Time) bool {
		apart := t.Sub(k.At).Abs()
		return (apart - min(apart.Round(zoneStep), offsetMax)).Abs() <= killSlack
	})
}

// blameKill makes a kill of the broker the headline, unless that reports a leak or an error. Its remedy becomes the
// first step, because a larger heap within the same limit would only be killed again.
func (r *Report) blameKill() {
	k := r.files.kill
	if k == nil {
		return
	}
	r.killLeads = r.Level == diagnose.Inconclusive && !r.heap.Died
	if r.killLeads {
		r.Sentence = "INCONCLUSIVE: " + k.headline()
	}
	wanted := "1.5 times its -Xmx, and 1 GiB more than -Xmx"
	if heap := r.heap.Max; heap > 0 {
		wanted = phrase.Bytes(float64(withHeadroom(max(heap, k.Resident, k.exceeded()))))
	} else if used := max(k.Resident, k.exceeded()); used > 0 {
		wanted = phrase.Bytes(float64(withHeadroom(used))) + ", and 1 GiB more than its -Xmx"
	}
	step := diagnose.Remedy{
		ID:       "R1-memory-limit",
		Kind:     "free memory",
		Priority: advice.Now,
		Title:    "Raise the broker's memory limit to at least " + wanted + ".",
		Effect:   "If you raise -Xmx, add the same amount. A larger heap alone makes the next kill more likely.",
		Why:      "A JVM also needs memory outside its heap, for threads, classes and network buffers.",
		Check:    "# If the process keeps growing, start it with -XX:NativeMemoryTracking=summary, and run jcmd PID VM.native_memory.",
	}
	if k.Machine {
		step.Title = "Add memory or move other programs, so that the broker has at least " + wanted + "."
	}
	if !k.Broker {
		step.Priority = advice.Next
		step.Title = "Check that the kill hit this broker. If so: " + step.Title
	}
	r.Remedies = slices.Insert(r.Remedies, 0, step)
}

func withHeadroom(bytes int64) int64 { return bytes + max(bytes/2, offHeapMin) }

// exceeded returns the limit that caused the kill, in bytes, or 0.
func (k *Kill) exceeded() int64 {
	if k.Machine {
		return 0
	}
	return k.Limit
}

func (k *Kill) headline() string {
	cause := "for lack of memory"
	switch {
	case k.Machine:
		cause = "because the machine ran out of memory"
	case k.Limit > 0:
		cause = "at its memory limit of " + phrase.Bytes(float64(k.Limit))
	}
	if k.Broker {
		return "The kernel killed the broker " + cause + "."
	}
	return "The kernel killed a process " + cause + ". It may have been this broker."
}

func (k *Kill) words() string {
	s := "the kill of " + k.Victim
	if !k.At.IsZero() {
		s += " at " + phrase.Clock(k.At)
	}
	return s
}

// killWords returns sentences on the kill of the broker, or else on the last kill that was dismissed.
func (r *Report) killWords() (out []string) {
	k := r.files.kill
	if k == nil {
		if all := r.files.kills; len(all) > 0 {
			k = &all[len(all)-1]
			out = append(out, fmt.Sprintf("Ignored %s (%s), because %s.", k.words(), k.Path, k.Dismissed))
		}
		return out
	}
	if !r.killLeads {
		out = append(out, k.headline())
	}
	out = append(out, fmt.Sprintf("%s shows %s.", k.Path, k.words()))
	if limit := k.exceeded(); limit > 0 && r.heap.Max > 0 {
		out = append(out, fmt.Sprintf("The heap alone may take %s, which is %s of that limit.",
			phrase.Bytes(float64(r.heap.Max)), phrase.Percent(float64(r.heap.Max)/float64(limit))))
	}
	if r.Horsemen[0].Status == diagnose.Absent {
		out = append(out, "The files show no producer leak.")
	}
	return out
}
