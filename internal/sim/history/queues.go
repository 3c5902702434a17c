package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// queueState belongs to the features "queues", "dead letters" and "resets".
type queueState struct {
	jobs     *ledger.Queue
	settings map[string]string // of the group, as the operator wants them
	// workers has two for each partition, which compete. Each keeps its session and its jobs from step to step.
	workers map[[2]int32]*ledger.QueueConsumer
	letters *ledger.Topic // nil without dead letters
	undo    *offsetsFile  // what the last reset or deletion has offered, or nil
	// endCompetition stops the workers of competeDuringFault, and waits for them. It is nil before their first start.
	endCompetition func()
}

const (
	offsetResetKey = "share.auto.offset.reset"
	isolationKey   = "share.isolation.level"
)

func init() {
	addFeature(historyFeature{
		name:  "queues",
		share: 0.25,
		needs: []string{"producers"},
		order: -20,
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) {
			o.Settings = slices.Concat(o.Settings, ledger.QueueSettings, []string{
				"group.share.assignment.interval.ms=0",
			})
		},
		start: (*simHistory).startQueue,
		steps: []historyStep{
			{name: "enqueue", kind: byApplication, weight: 2, do: (*simHistory).enqueueJobs},
			{
				name:   "enqueue in transactions",
				kind:   byApplication,
				weight: 2,
				do:     (*simHistory).enqueueInTransactions,
			},
			{name: "work", kind: byApplication, weight: 8, do: (*simHistory).workOnJobs},
			{competeStep, byApplication, 1, (*simHistory).competeDuringFault},
			{name: "a worker dies", kind: byApplication, weight: 1, do: (*simHistory).killWorker},
		},
		recover: (*simHistory).stopCompetitors,
		quiet:   (*simHistory).stopWorkers,
		check:   (*simHistory).drainQueue,
		leave:   (*simHistory).stopWorkers,
		close:   (*simHistory).stopWorkers,
	})
}

// startQueue uses a topic to which all applications write, and which the operator treats like any other.
func (h *simHistory) startQueue(rng *rand.Rand) {
	s := &h.queue
	s.jobs = h.AddQueue(ledger.NameInShard("workers-", rng.Int32N(3), 3), h.addTopic(&ledger.Topic{
		Name:       "jobs",
		Partitions: 2,
	}))
	s.settings = map[string]string{offsetResetKey: oneOf(rng, "earliest", "latest"), isolationKey: "read_committed"}
	s.workers = map[[2]int32]*ledger.QueueConsumer{}
	h.configureQueue()
	s.jobs.SetEarliest(s.settings[offsetResetKey] == "earliest")
	change := h.Send(world.ToGroup(s.jobs.Group))
	h.Decide(change, ledger.FateCommitted)
	s.jobs.Move(ledger.AllPartitions, ledger.StartAnew, change)
	h.drainQueue()
}

// groupSetting returns a setting of a group. The default counts as absent.
func groupSetting(l *ledger.Ledger, group, key string) *ledger.Value {
	return l.Value(ledger.Value{
		Name: fmt.Sprintf("%s of group %s", key, group),
		Kind: "setting",
		Home: world.ToController(),
		Read: func(k *ledger.Client) (string, error) {
			resp, err := k.Request(world.ToController(), &kmsg.DescribeConfigsRequest{
				Version: 4,
				Resources: []kmsg.DescribeConfigsRequestResource{
					{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, ConfigNames: []string{key}},
				},
			})
			if err != nil {
				return "", err
			}
			for _, c := range resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
				if c.Source == kmsg.ConfigSourceGroupConfig && c.Value != nil {
					return *c.Value, nil
				}
			}
			return "", nil
		},
	})
}

// configureQueue applies the settings that a reported loss may have taken. It reports whether the group has them all.
func (h *simHistory) configureQueue() bool {
	s := &h.queue
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(s.settings)), func(key string) bool {
		return !slices.ContainsFunc(h.Possible(groupSetting(h.Ledger, s.jobs.Group, key)), func(v string) bool {
			return v != s.settings[key]
		})
	})
	if len(missing) == 0 {
		return true
	}
	change := h.Send(world.ToController())
	args := []string{"group", "alter", s.jobs.Group}
	for _, key := range missing {
		h.Set(groupSetting(h.Ledger, s.jobs.Group, key), s.settings[key], change)
		args = append(args, "--set", key+"="+s.settings[key])
	}
	if slices.Contains(missing, offsetResetKey) {
		s.jobs.SetEarliest(false)
	}
	if slices.Contains(missing, letterTopicKey) {
		s.jobs.UseLetters(s.letters, false)
	}
	fate := h.ottla(args...).fate()
	h.Decide(change, fate)
	if s.letters != nil && fate == ledger.FateCommitted {
		s.jobs.UseLetters(s.letters, true)
	}
	return fate == ledger.FateCommitted
}

// queueClient returns a client of the queue. It needs countPartitions before its first request.
func (h *simHistory) queueClient() *ledger.QueueClient {
	q := h.queue.jobs.Client()
	q.Patience = auditPatience
	if h.faulty {
		q.Patience = appPatience
	}
	return q
}

// countPartitions sets the client's number of partitions, which is 0 if the topic may not exist.
func (h *simHistory) countPartitions(q *ledger.QueueClient) (err error) {
	if h.Exists(q.Topic) {
		q.Partitions, err = q.PartitionsOf(q.Topic)
	}
	return err
}

func (h *simHistory) enqueueJobs(rng *rand.Rand) bool {
	topic := h.queue.jobs.Topic
	if !h.Exists(topic) {
		return false
	}
	q := h.queueClient()
	defer q.Close()
	err := h.countPartitions(q)
	if err != nil || q.Partitions == 0 {
		return false
	}
	p := ledger.Place{Topic: topic, Index: rng.Int32N(min(q.Partitions, topic.Partitions))}
	h.say("a producer writes jobs to %v", p)
	h.runApp("the producer", 0, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
	return true
}

// enqueueInTransactions has one producer commit and abort a few transactions in a row.
func (h *simHistory) enqueueInTransactions(rng *rand.Rand) bool {
	p := ledger.Place{Topic: h.queue.jobs.Topic, Index: rng.Int32N(2)}
	if !h.Exists(p.Topic) {
		return false
	}
	name, version := anyTransactionalApp(rng)
	for range 1 + rng.IntN(3) {
		fate := oneOf(rng, ledger.FateCommitted, ledger.FateAborted)
		h.say("%s writes jobs to %v, and has its transaction %s", name, p, fate)
		h.runApp(name, version, func(k *ledger.Client) error {
			if err := h.writeRecords(k, p, rng); err != nil {
				return err
			}
			return k.End(fate)
		})
	}
	return true
}

// workOnJobs lets a worker fetch a few times, mostly after new jobs have arrived. It accepts, releases and rejects
// them, and may keep the last ones locked.
func (h *simHistory) workOnJobs(rng *rand.Rand) bool {
	if !h.Exists(h.queue.jobs.Topic) || !h.configureQueue() {
		return false
	}
	q := h.queueClient()
	defer q.Close()
	err := h.countPartitions(q)
	if err != nil || q.Partitions == 0 {
		return false
	}
	p, number := ledger.Place{Topic: q.Topic, Index: rng.Int32N(min(q.Partitions, q.Topic.Partitions))}, rng.Int32N(2)
	if rng.IntN(4) > 0 {
		h.say("a producer writes jobs to %v", p)
		err = q.Enqueue(p.Index)
	}
	h.say("worker %d works on %v", number, p)
	if err == nil {
		err = q.Join()
		if !h.faulty {
			h.Report("a worker", q.Jobs.BlameLast(err))
		}
	}
	if err != nil {
		h.say("worker %d cannot start: %v", number, err)
		if !h.faulty || !world.MayRetry(err) {
			h.Report("a worker", err)
		}
		return true
	}
	k := h.worker(q, [2]int32{p.Index, number})
	calls := slices.Repeat([]func() error{k.Fetch}, 2+rng.IntN(3))
	if rng.IntN(2) == 0 {
		calls = append(calls, k.Acknowledge)
	}
	for _, call := range calls {
		if err := call(); !world.MayRetry(err) && !q.Jobs.MayHaveLostState(p.Index, err) {
			h.Report("a worker", err)
		}
		h.tally.add("queues: jobs held", len(k.Held))
	}
	return true
}

// competeStep is the one step of an application that starts a fault even within a step of another feature.
const competeStep = "compete during a fault"

// lossFreeFaults are the features whose faults lose nothing that was acknowledged. So clients may run through them.
var lossFreeFaults = []string{"crashes", "network faults", "store faults"}

// competeDuringFault has two workers and their producers on each partition, whose requests a fault meets on their way.
func (h *simHistory) competeDuringFault(rng *rand.Rand) bool {
	faults := slices.DeleteFunc(slices.Clone(h.plan.steps), func(s plannedStep) bool {
		return s.kind != byFault || !slices.Contains(lossFreeFaults, s.feature)
	})
	mayLose := h.databases.failover != nil
	if len(faults) == 0 || mayLose || !h.Exists(h.queue.jobs.Topic) || !h.configureQueue() {
		return false
	}
	q := h.queueClient()
	defer q.Close()
	err := h.countPartitions(q)
	if err != nil || q.Partitions == 0 || q.Join() != nil {
		return false
	}
	h.say("two workers start on each partition of %s", q.Topic.Name)
	ctx, stop := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	for i := range 2 * min(q.Partitions, q.Topic.Partitions) {
		k := q.Consumer(i / 2)
		own := rand.New(rand.NewPCG(rng.Uint64(), 0))
		k.RecordLimit = h.recordLimit(i % 2)
		running.Go(func() { compete(ctx, k, own) })
	}
	h.queue.endCompetition = sync.OnceFunc(func() {
		stop()
		running.Wait()
		h.say("these workers have stopped")
	})
	world.Elapse(time.Second + world.UpTo(rng, time.Second))
	h.take(oneOf(rng, faults...))
	world.Elapse(oneOf(rng, time.Second, 8*time.Second))
	h.stopCompetitors()
	return true
}

// stopCompetitors is also part of a rest, with which a fault may end. Its checks need an idle queue.
func (h *simHistory) stopCompetitors() {
	if h.queue.endCompetition != nil {
		h.queue.endCompetition()
	}
}

// compete produces and consumes until ctx is cancelled.
func compete(ctx context.Context, k *ledger.QueueConsumer, rng *rand.Rand) {
	producer := k.Another()
	defer k.Close()
	defer producer.Close()
	k.Mixed = true
	producer.Patience = 0
	calls := []func() error{k.Fetch, k.Fetch, k.Acknowledge, func() error { return producer.Enqueue(k.Partition) }}
	for timing.Sleep(ctx, world.UpTo(rng, time.Second)) {
		err := oneOf(rng, calls...)()
		if !world.MayRetry(err) && !k.Jobs.MayHaveLostState(k.Partition, err) {
			k.L.Report("a worker", err)
		}
	}
}

// worker replaces one that belongs to another cluster, or to a former topic.
func (h *simHistory) worker(q *ledger.QueueClient, name [2]int32) *ledger.QueueConsumer {
	k := h.queue.workers[name]
	if k != nil && k.C == q.C && k.TopicID == q.TopicID {
		return k
	}
	if k != nil {
		k.Close()
	}
	k = q.Consumer(name[0])
	k.Mixed = true
	h.queue.workers[name] = k
	k.BeforeJudging = func() { h.readFailoverLog() }
	k.RecordLimit = h.recordLimit(name[1])
	return k
}

// recordLimit draws the acquire mode of a partition's first or second worker, once for a history.
func (h *simHistory) recordLimit(worker int32) int32 {
	return oneOf[int32](randomFor(h.plan.seed, fmt.Sprint("record limit ", worker)), 0, 0, 0, 1, 3, 20)
}

func (h *simHistory) killWorker(rng *rand.Rand) bool {
	name := [2]int32{rng.Int32N(2), rng.Int32N(2)}
	k := h.queue.workers[name]
	if k == nil {
		return false
	}
	h.say("worker %d of partition %d dies with %d jobs", name[1], name[0], len(k.Held))
	k.Close()
	delete(h.queue.workers, name)
	return true
}

func (h *simHistory) stopWorkers() {
	for _, k := range h.queue.workers {
		k.Close()
	}
	clear(h.queue.workers)
}

// drainQueue accepts all jobs, except those that an open transaction holds back. No other may then be open.
func (h *simHistory) drainQueue() {
	q := h.queueClient()
	defer q.Close()
	err := h.countPartitions(q)
	h.Report("the queue", err)
	if q.Partitions == 0 {
		return
	}
	if !h.configureQueue() {
		h.Report("the queue", errors.New("its settings cannot be changed"))
	}
	h.Report("join the queue", q.Jobs.BlameLast(q.Join()))
	h.Report("drain the queue", q.EachPartition(func(p int32) error {
		err := h.drainPartition(q, p)
		if q.Jobs.MayHaveLostState(p, err) && h.resetLostState(q, p) {
			return h.drainPartition(q, p)
		}
		return err
	}))
}

func (h *simHistory) drainPartition(q *ledger.QueueClient, p int32) error {
	x, err := q.Consume(ledger.Place{Topic: q.Topic, Index: p})
	if err != nil {
		return err
	}
	return q.Retry(func() error {
		err := ledger.InOrder(q.Consumer(p).AcceptAll,
			func() error { return q.Jobs.CheckPassed(p, x.Stable) },
			func() error { return checkStart(q, p, x) })
		if err != nil && h.queue.letters != nil {
			h.unblockLetters() // A job of a stopped worker may only now have used up its deliveries.
		}
		return err
	})
}

// resetLostState follows "After a loss" in docs/reference/postgres.md: it resets a partition without a start offset.
// It reports whether the partition was such a one.
func (h *simHistory) resetLostState(q *ledger.QueueClient, p int32) bool {
	all, err := q.Describe()
	if err != nil || all[p].StartOffset >= 0 {
		return false
	}
	h.tally.add("queues: partitions reset after a loss", 1)
	place := fmt.Sprintf("%s:%d", q.Topic.Name, p)
	r := h.ottla(h.resetArgs(q.Group, "--topic", place, "--to-earliest", "--export")...)
	return r.code == 0 && h.applyOffsets(h.parseOffsets(q.Group, r.stdout))
}

// checkStart fails while the group has not passed all offsets of a partition without an open transaction.
func checkStart(q *ledger.QueueClient, partition int32, x *ledger.Consumed) error {
	all, err := q.Describe()
	if err != nil || x.Stable < x.End {
		return err
	}
	if p := all[partition]; p.Lag != 0 && p.StartOffset < x.End {
		return fmt.Errorf("jobs remain: %+v", p)
	}
	return nil
}

// rewindQueue enters the time that a forced switch has given for the start offsets.
func (h *simHistory) rewindQueue(claims standbyClaims) {
	if q := h.queue.jobs; q != nil {
		h.Mu.Lock()
		defer h.Mu.Unlock()
		q.RewindToStarts(claims.valueUntil(&ledger.Value{Kind: "offset", Topic: q.Topic}))
	}
}
