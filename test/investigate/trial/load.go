package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/base/timing"
)

// The topics and client ids of the simulated applications. No name may contain another, because the checks search for
// substrings.
const (
	mailTopic, mailClient         = "mail-outbox", "checkout-mailer"
	invoicesTopic, invoicesClient = "invoices", "invoice-writer"
	jobsTopic, jobsClient         = "nightly-exports", "export-job"
	ordersTopic, ordersClient     = "shop-orders", "order-service"
	readerClient                  = "report-reader"
)

const (
	// The number of producers, transactional ids and consumer groups that the three applications leak per second.
	mailRate, invoicesRate, readerRate = 30, 6, 4

	workers = 4 // workers per leaking application, each with one client
	taskMax = 6 * time.Second
)

// A mode selects whether a simulated application is off, leaking or repaired.
type mode = int32

const (
	off mode = iota
	leaking
	repaired // The application runs, but reuses its producers, transactional ids or groups.
)

// A load runs the simulated applications, and tracks the producers, transactional ids and groups that they create.
type load struct {
	cluster *cluster
	running sync.WaitGroup

	mailer, invoicer, reader    atomic.Int32 // each application's mode: off, leaking or repaired
	mail, invoices, ids, groups series
	// If wide is set, each leaked producer writes to all partitions of mailTopic instead of one.
	wide atomic.Bool
}

// A worker is one Kafka client of a simulated application. It runs one task, such as a transaction, at a time.
type worker struct {
	*kgo.Client
	name string // the transactional id or group id that the worker reuses when it is not leaking
}

// start starts all applications. They run until ctx is done.
func (l *load) start(ctx context.Context) error {
	// If a refresh fails, the cached metadata remains in use.
	l.every(ctx, time.Second, func() { _, _ = l.cluster.refresh(ctx) })
	l.every(ctx, 10*time.Second, func() { l.job(ctx) })
	orders, err := l.client(ctx, ordersClient, 5)
	if err != nil {
		return err
	}
	l.every(ctx, time.Second/4, func() { orders.Produce(ctx, record(ordersTopic), nil) })
	return errors.Join(
		l.application(ctx, mailClient, 2, mailRate, &l.mailer, l.sendMail),
		l.application(ctx, invoicesClient, 3, invoicesRate, &l.invoicer, l.writeInvoice),
		l.application(ctx, readerClient, 4, readerRate, &l.reader, l.readReport))
}

func (l *load) every(ctx context.Context, d time.Duration, f func()) {
	l.running.Go(func() {
		ticker := time.NewTicker(d)
		defer ticker.Stop()
		for ctx.Err() == nil {
			f()
			select {
			case <-ctx.Done():
			case <-ticker.C:
			}
		}
	})
}

// client returns a Kafka client that is closed when ctx is done. It connects from the address 127.0.0.<host>, so that
// an IP quota on one application does not affect the others.
func (l *load) client(ctx context.Context, id string, host byte) (*kgo.Client, error) {
	versions := kversion.Stable()
	// Use the last versions that identify topics by name, not by id.
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}, Timeout: taskMax}
	client, err := kgo.NewClient(l.cluster.seeds(), kgo.ClientID(id), kgo.Dialer(dialer.DialContext),
		kgo.MaxVersions(versions), kgo.DisableClientMetrics(), kgo.ProducerLinger(0), kgo.MetadataMinAge(time.Second))
	if err == nil {
		context.AfterFunc(ctx, client.Close)
	}
	return client, err
}

// application starts a simulated application, whose workers call task at the given rate per second. Calls are skipped
// while all workers are busy.
func (l *load) application(ctx context.Context, id string, host byte, rate time.Duration, m *atomic.Int32,
	task func(ctx context.Context, w worker, leak bool),
) error {
	due := make(chan mode, 1)
	for n := range workers {
		client, err := l.client(ctx, id, host)
		if err != nil {
			return err
		}
		l.running.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case current := <-due:
					ctx, cancel := context.WithTimeout(ctx, taskMax)
					task(ctx, worker{client, fmt.Sprint(id, "-", n)}, current == leaking)
					cancel()
				}
			}
		})
	}
	l.every(ctx, time.Second/rate, func() {
		if current := m.Load(); current != off {
			select {
			case due <- current:
			default:
			}
		}
	})
	return nil
}

func record(topic string) *kgo.Record {
	return &kgo.Record{
		Topic: topic,
		Key:   []byte(topic),
		Value: []byte("a record that is too large for a blocked topic"),
	}
}

// job simulates a healthy batch job: it creates a producer and writes 30 batches to one partition.
func (l *load) job(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, taskMax)
	defer cancel()
	client, err := l.client(ctx, jobsClient, 6)
	key := []byte(rand.Text())
	for n := 0; n < 30 && err == nil; n++ { // Errors are expected while a broker is down, and just end the job.
		r := record(jobsTopic)
		r.Key = key
		err = client.ProduceSync(ctx, r).FirstErr()
		timing.Sleep(ctx, 50*time.Millisecond)
	}
}

// sendMail writes to mailTopic. If leak is set, it uses a new idempotent producer.
func (l *load) sendMail(ctx context.Context, w worker, leak bool) {
	if !leak {
		w.TryProduce(context.WithoutCancel(ctx), record(mailTopic), nil)
		return
	}
	p, err := w.initProducer(ctx, nil)
	partitions := l.cluster.partitions(mailTopic)
	if err != nil || len(partitions) == 0 {
		return
	}
	if !l.wide.Load() {
		partitions = partitions[mathrand.IntN(len(partitions)):][:1]
	}
	for _, err := range w.produce(ctx, p, mailTopic, partitions) {
		l.mail.add(err)
	}
}

// writeInvoice writes one record in a transaction. If leak is set, it uses a new transactional id. If the record is
// rejected, it aborts the transaction, and the abort marker still creates a producer entry.
func (l *load) writeInvoice(ctx context.Context, w worker, leak bool) {
	id := w.name
	if leak {
		id = invoicesClient + "-" + uuid()
	}
	p, err := w.initProducer(ctx, &id)
	if leak {
		l.ids.add(err)
	}
	partitions := l.cluster.partitions(invoicesTopic)
	if err != nil || len(partitions) == 0 {
		return
	}
	written := w.produce(ctx, p, invoicesTopic, partitions[mathrand.IntN(len(partitions)):][:1])[0]
	ended := w.endTransaction(ctx, p, written == nil)
	switch {
	case !leak:
	case written == nil || (ended == nil && isTooLarge(written)):
		l.invoices.add(nil)
	default:
		l.invoices.add(errUncertain)
	}
}

// readReport joins a consumer group and commits an offset. If leak is set, it uses a new group, which the broker keeps
// until the offset expires.
func (l *load) readReport(ctx context.Context, w worker, leak bool) {
	if !leak {
		_ = w.consume(ctx, w.name) // Ignore the error, because the test counts only leaked groups.
	} else if w.consume(ctx, readerClient+"-"+uuid()) == nil {
		l.groups.add(nil)
	} else {
		l.groups.add(errUncertain)
	}
}

func uuid() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails.
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func (l *load) set(mailer, invoicer, reader mode) {
	l.mailer.Store(mailer)
	l.invoicer.Store(invoicer)
	l.reader.Store(reader)
}
