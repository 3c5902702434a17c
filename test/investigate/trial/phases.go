package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/timing"
)

const (
	interval = 8 * time.Second // the --interval of ottla investigate, over which it measures rates
	settle   = 5 * time.Second // how long to wait after changing the cluster before scanning it
	// firstProducers is how many producers must have leaked before the test first scans for the leak. It must be well
	// above restartMax, so that the leak cannot be mistaken for a restart.
	firstProducers = 2500
	dumpFile       = "heap.hprof"
)

// A session holds the state of a test run against live brokers, as opposed to a replay.
type session struct {
	*trial
	cluster *cluster
	load    *load
	stop    func() // stops the simulated applications, and waits for them to exit

	logs     []string // the --logs flag for ottla investigate, once a request log exists
	before   string   // the file of the earlier scan that --verify-fix compares with
	failures []string // errors from applying remedies; they are printed with the results of the next scan

	blockedFor time.Duration // the longest time for which a topic was blocked
}

func (t *trial) run(ctx context.Context) error {
	if err := os.Mkdir(t.dir, 0o755); err != nil {
		return err
	}
	// The remedies' shell commands find ottla through this link.
	if err := os.Symlink(t.ottla, filepath.Join(t.dir, "ottla")); err != nil {
		return err
	}
	c, err := startCluster(ctx, t.dir)
	defer c.kill()
	if err != nil {
		return err
	}
	for _, topic := range []string{mailTopic, invoicesTopic, jobsTopic, ordersTopic} {
		if _, err := c.admin.CreateTopic(ctx, 3, brokers, nil, topic); err != nil {
			return fmt.Errorf("failed to create %s: %w", topic, err)
		}
	}
	loadCtx, cancel := context.WithCancel(ctx)
	s := &session{trial: t, cluster: c, load: &load{cluster: c}}
	s.stop = func() { cancel(); s.load.running.Wait() }
	defer s.stop()
	if err := s.load.start(loadCtx); err != nil {
		return err
	}
	parts := []func(context.Context) error{s.begin, s.failBroker, s.treat, s.block, s.repair, s.lastResorts, s.die}
	for _, part := range parts {
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

// scan waits for the last change to take effect, runs ottla investigate, and checks its report against the true state
// of the cluster. The amend functions can adjust that state first, for example to mark a broker as down.
func (s *session) scan(ctx context.Context, name string, amend ...func(*phase)) error {
	p := &phase{Name: name, Before: s.before, Failures: s.failures}
	s.failures = nil
	file := fmt.Sprintf("%02d-%s", len(s.phases)+1, strings.ReplaceAll(name, " ", "-"))
	p.Scan = file + ".json.gz"
	producerLife, idLife, groupLife, err := s.cluster.expirations(ctx)
	if err != nil {
		return err
	}
	timing.Sleep(ctx, settle)
	from := time.Now()
	args := []string{
		"investigate", "-q", "-b", s.cluster.brokers[0].Address, "--heap", heap,
		"--interval", interval.String(), "--timeout", "8s", "--record", p.Scan,
	}
	r, err := s.report(ctx, slices.Concat(args, s.logs)...)
	if err != nil {
		return err
	}
	to := time.Now()
	p.HeapBytes, p.HeapEntries, err = histogram(ctx, s.cluster.brokers[1], filepath.Join(s.dir, file+".histogram"))
	if err != nil {
		return err
	}
	now := time.Now()
	mail := s.load.mail.during(to, now, producerLife)
	invoices := s.load.invoices.during(to, now, producerLife)
	p.HeapExpected = mail.Count.plus(invoices.Count)
	p.Mail = s.load.mail.during(from, to, producerLife)
	p.Invoices = s.load.invoices.during(from, to, producerLife)
	p.IDs = s.load.ids.during(from, to, idLife)
	p.Groups = s.load.groups.during(from, to, groupLife)
	for _, f := range amend {
		f(p)
	}
	return s.add(ctx, p, r)
}

// last returns the true state of the cluster at the time of the latest report.
func (s *session) last() *phase { return s.phases[len(s.phases)-1] }

// begin scans the cluster while only healthy applications run. It then starts the leaks and scans again.
func (s *session) begin(ctx context.Context) error {
	timing.Sleep(ctx, 20*time.Second)
	if err := s.scan(ctx, "no leak"); err != nil {
		return err
	}
	s.load.set(leaking, leaking, leaking)
	err := retry(ctx, changeMax, func(context.Context) error {
		if now := time.Now(); s.load.mail.during(now, now, runMax.Seconds()).Count.Low < firstProducers {
			return fmt.Errorf("fewer than %d producers have leaked so far", firstProducers)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := s.scan(ctx, "all brokers up"); err != nil {
		return err
	}
	// If a simulated leak failed to start, the later checks would pass without testing anything.
	if p := s.last(); !p.Mail.running() || !p.Invoices.running() || !p.IDs.running() || !p.Groups.running() {
		return errors.New("not all leaks are running")
	}
	return nil
}

func (s *session) failBroker(ctx context.Context) error {
	k, up := s.cluster.brokers[2], s.last()
	if err := k.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	err := s.scan(ctx, "broker 3 frozen", func(p *phase) {
		// The frozen broker stalls writes, which only pauses the leaks. The report must therefore give the leak rates
		// from before the freeze.
		p.Missing = 3
		p.Frozen = true
		p.Mail.Rate = up.Mail.Rate
		p.Invoices.Rate = up.Invoices.Rate
		p.IDs.Rate = up.IDs.Rate
		p.Groups.Rate = up.Groups.Rate
	})
	if err != nil {
		return err
	}
	k.Kill()
	if err := s.cluster.awaitBrokers(ctx, brokers-1); err != nil {
		return err
	}
	timing.Sleep(ctx, taskMax)
	if err := s.scan(ctx, "broker 3 down", func(p *phase) { p.Missing = 3 }); err != nil {
		return err
	}
	return s.cluster.restart(ctx, k)
}

// treat applies each suggested remedy that needs no restart and loses no records, and scans after each. It undoes
// throttles, but leaves the remedies that free memory in place. Finally it adds partitions, which operators try
// although ottla does not suggest it.
func (s *session) treat(ctx context.Context) error {
	if err := s.scan(ctx, "broker 3 back"); err != nil {
		return err
	}
	for _, r := range s.remedies(ctx, s.last(), "", func(r remedy) bool { return r.ID == "R0-who" }) {
		s.apply(ctx, r)
		if err := s.scan(ctx, r.ID); err != nil {
			return err
		}
	}
	s.before = s.last().Scan
	for _, r := range s.remedies(ctx, s.last(), "", func(r remedy) bool { return r.treats() && !r.restarts() }) {
		s.apply(ctx, r)
		if err := s.scan(ctx, r.ID); err != nil {
			return err
		}
		if r.Kind == "throttle" {
			s.paste(ctx, r.Undo)
		}
	}
	if err := s.cluster.addPartitions(ctx, mailTopic, 6); err != nil {
		return err
	}
	return s.scan(ctx, "partitions added")
}

// block makes each leaking topic in turn reject writes, and scans the cluster. ottla suggests this remedy only for
// mailTopic, because rejecting writes would not stop the producers of invoicesTopic from leaking transactional ids. The
// test adapts the same commands for invoicesTopic.
func (s *session) block(ctx context.Context) error {
	for _, r := range s.remedies(ctx, s.last(), mailTopic, func(r remedy) bool { return r.ID == "R2-refuse" }) {
		for _, topic := range []string{mailTopic, invoicesTopic} {
			began := time.Now()
			s.paste(ctx, strings.ReplaceAll(r.Command+"\n"+r.Check, mailTopic, topic))
			err := s.scan(ctx, topic+" blocked", func(p *phase) { p.Invoices.Blocked = topic == invoicesTopic })
			if err != nil {
				return err
			}
			s.paste(ctx, strings.ReplaceAll(r.Undo, mailTopic, topic))
			s.blockedFor = max(s.blockedFor, time.Since(began))
		}
	}
	return nil
}

// repair scans the cluster in four states: only transactional ids leak, only groups leak, all leaking applications are
// fixed, and those applications are stopped.
func (s *session) repair(ctx context.Context) error {
	for _, step := range []struct {
		name                     string
		mailer, invoicer, reader mode
		repairsTopic             bool
	}{
		{"only ids leak", repaired, leaking, repaired, true},
		{"only groups leak", repaired, repaired, leaking, true},
		{"all repaired", repaired, repaired, repaired, false},
		{"all stopped", off, off, off, false},
	} {
		s.load.set(step.mailer, step.invoicer, step.reader)
		if step.repairsTopic { // A leak counts as stopped only after twice its longest pause, and the block was one.
			timing.Sleep(ctx, 2*s.blockedFor-settle)
		}
		if err := s.scan(ctx, step.name); err != nil {
			return err
		}
	}
	return nil
}

// lastResorts restarts the leaks, applies the remedies that need a rolling restart, and deletes a topic.
func (s *session) lastResorts(ctx context.Context) error {
	s.load.set(leaking, leaking, leaking)
	// Skip the check of the reported start time, because a restarted leak has two and a report may give either.
	again := func(p *phase) {
		p.Mail.Began = time.Time{}
		p.Invoices.Began = time.Time{}
	}
	if err := s.scan(ctx, "leaks return", again); err != nil {
		return err
	}
	confirmed := s.last()
	if restarted, err := s.applyWithRestart(ctx, confirmed); err != nil {
		return err
	} else if restarted {
		if err := s.scan(ctx, "rolling restart", again); err != nil {
			return err
		}
	}
	for _, r := range s.remedies(ctx, confirmed, mailTopic, func(r remedy) bool { return r.ID == "R1-delete-topic" }) {
		s.apply(ctx, r)
		timing.Sleep(ctx, settle)
		s.load.mail.forget(math.MaxInt)
		if err := s.scan(ctx, mailTopic+" deleted", again); err != nil {
			return err
		}
		s.paste(ctx, r.Undo)
	}
	return nil
}

// die runs a broker out of memory, and checks the reports of ottla autopsy on its files. To fill the heap in minutes,
// it makes each leaked producer write to many partitions.
func (s *session) die(ctx context.Context) error {
	widen := func(ctx context.Context) error { return s.cluster.addPartitions(ctx, mailTopic, 90) }
	if err := retry(ctx, time.Minute, widen); err != nil {
		return err
	}
	s.load.wide.Store(true)
	k, err := s.cluster.awaitDeath(ctx)
	if err != nil {
		return err
	}
	s.stop()
	for _, other := range s.cluster.brokers {
		if other != k {
			err := errors.Join(os.RemoveAll(other.Data), os.RemoveAll(filepath.Join(other.Dir, dumpFile)))
			if err != nil {
				return err
			}
		}
	}
	now := time.Now()
	last := s.last()
	dir := filepath.Base(k.Dir)
	truth := phase{
		Mail:     s.load.mail.during(now, now, last.Mail.Life),
		Invoices: s.load.invoices.during(now, now, last.Invoices.Life),
		IDs:      s.load.ids.during(now, now, last.IDs.Life),
		Groups:   s.load.groups.during(now, now, last.Groups.Life),
	}
	logs := []string{dir + "/logs/server.log", dir + "/stdout.log"}
	for _, autopsy := range []phase{
		{Name: "dead: logs", Remains: logs, Partial: true, Failures: s.failures},
		{Name: "dead: log directory", Remains: []string{dir + "/data"}},
		{Name: "dead: heap dump", Remains: []string{dir + "/" + dumpFile}},
		{Name: "dead: all files", Remains: append([]string{dir + "/data", dir + "/" + dumpFile}, logs...)},
	} {
		autopsy.Mail = truth.Mail
		autopsy.Invoices = truth.Invoices
		autopsy.IDs = truth.IDs
		autopsy.Groups = truth.Groups
		r, err := s.report(ctx, autopsy.replayArguments()...)
		if err != nil {
			return err
		}
		if err := s.add(ctx, &autopsy, r); err != nil {
			return err
		}
	}
	return nil
}
