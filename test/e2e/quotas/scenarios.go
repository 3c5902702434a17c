package main

import (
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// span is how long the clients of a scenario run, and pause is the time between two of their attempts.
	span, pause = 30 * time.Second, 200 * time.Millisecond
)

var consumerFigures = []figure{
	{"MB in 30 s", 2.5, 4.2}, {"largest response, MB", 0.5, 1}, {"longest throttle time, s", 1, 10.5},
}

var scenarios = []scenario{
	{"connect", "20 clients retry", "connection_creation_rate", 5, connect,
		[]figure{{"connections served in 30 s", 150, 210}, {"seconds until one client is served afterwards", 0, 2}}},
	{
		"read", "stays connected", "consumer_byte_rate", 100_000, func(c *client) []float64 { return consume(c, 1) },
		consumerFigures,
	},
	{
		"reread", "4 clients reconnect", "consumer_byte_rate", 100_000,
		func(c *client) []float64 { return consume(c, 4) }, consumerFigures,
	},
	{
		"large", "retries for a batch of 0.5 MB", "consumer_byte_rate", 10_000, consumeLarge,
		[]figure{{"MB in 30 s", 0.5, 0.51}},
	},
	{"write", "stays connected", "producer_byte_rate", 100_000, produceConnected, []figure{{"MB in 30 s", 2.7, 3.3}}},
	{"rewrite", "reconnects, and sends 10 MB", "producer_byte_rate", 100_000, produceReconnecting,
		[]figure{{"longest throttle time, s", 50, 100}, {"throttle time 13 s later, s", 0, 0}}},
	{"ask", "reconnects, and sends Metadata", "request_percentage", 0.001, floodMetadata,
		[]figure{{"longest throttle time, s", 1, 1}, {"throttle time 13 s later, s", 0, 1}}},
	{
		"create", "reconnects and retries; topics have 4 partitions", "controller_mutation_rate", 1,
		createTopics,
		[]figure{
			{"topics accepted of 5 in one request", 3, 3},
			{"its throttle time, s", 0.5, 1},
			{"further topics in 30 s", 7, 8},
		},
	},
	{
		"validate", "only validates 20 partitions", "controller_mutation_rate", 1, validateTopics,
		[]figure{{"topics accepted of 2", 2, 2}},
	},
	{
		"auto", "creates topics by first use", "controller_mutation_rate", 0.1, autoCreate,
		[]figure{{"topics created of 6", 2, 2}},
	},
}

// repeat calls attempt in a loop on several goroutines, until span has elapsed. An attempt stores its results through
// record, which runs a function under a shared lock.
func repeat(clients int, attempt func(record func(func()))) {
	var all sync.WaitGroup
	var mu sync.Mutex
	end := time.Now().Add(span)
	for range clients {
		all.Go(func() {
			for ; time.Now().Before(end); <-time.After(pause) {
				attempt(func(f func()) {
					mu.Lock()
					defer mu.Unlock()
					f()
				})
			}
		})
	}
	all.Wait()
}

func connect(c *client) []float64 {
	source := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
	c.setQuota("ip", source.IP.String())
	isServed := func() bool {
		_, err := c.try(source, c.name, kmsg.NewPtrApiVersionsRequest())
		return err == nil
	}
	served := 0.0
	repeat(20, func(record func(func())) {
		if isServed() {
			record(func() { served++ })
		}
	})
	ended := time.Now()
	for !isServed() && time.Since(ended) < span {
		<-time.After(pause)
	}
	return []float64{served, time.Since(ended).Seconds()}
}

// consume makes the given number of clients fetch a topic of 5 MB repeatedly. A single client reuses its connection,
// while several clients reconnect for each fetch. It returns the total MB fetched, the largest response in MB, and the
// longest throttle time in seconds.
func consume(c *client, clients int) []float64 {
	c.prepare(50, 99_000)
	if clients == 1 {
		defer c.keepConnection()()
	}
	var total, largest, longest float64
	began := time.Now()
	repeat(clients, func(record func(func())) {
		megabytes, throttle := c.fetch()
		if time.Since(began) < span {
			record(func() {
				total += megabytes
				largest = max(largest, megabytes)
				longest = max(longest, throttle)
			})
		}
	})
	return []float64{total, largest, longest}
}

func consumeLarge(c *client) []float64 {
	c.prepare(1, 500_000)
	total := 0.0
	repeat(1, func(func(func())) {
		megabytes, _ := c.fetch()
		total += megabytes
	})
	return []float64{total}
}

func produceConnected(c *client) []float64 {
	c.prepare(0, 0)
	defer c.keepConnection()()
	total := 0.0
	repeat(1, func(func(func())) {
		c.produce(50_000)
		total += 0.05
	})
	return []float64{total}
}

// flood sends count requests without a pause, and one more after Kafka's quota window has passed. It returns the
// longest throttle time of the burst, and that of the last request.
func flood(count int, send func(last bool) (throttle float64)) []float64 {
	longest := 0.0
	for range count {
		longest = max(longest, send(false))
	}
	<-time.After(13 * time.Second)
	return []float64{longest, send(true)}
}

func produceReconnecting(c *client) []float64 {
	c.prepare(0, 0)
	return flood(20, func(last bool) float64 {
		if last {
			return c.produce(100)
		}
		return c.produce(500_000)
	})
}

func floodMetadata(c *client) []float64 {
	c.prepare(0, 0)
	return flood(200, func(bool) float64 {
		_, throttle := c.metadata(c.name, false)
		return throttle
	})
}

func createTopics(c *client) []float64 {
	c.setQuota("client-id", c.name)
	first, throttle := c.create(false, 4, "a", "b", "c", "d", "e")
	further := 0.0
	repeat(1, func(func(func())) {
		accepted, _ := c.create(false, 4, fmt.Sprint("further-", further))
		further += accepted
	})
	return []float64{first, throttle, further}
}

func validateTopics(c *client) []float64 {
	c.setQuota("client-id", c.name)
	accepted, _ := c.create(true, 20, "valid-1", "valid-2")
	return []float64{accepted}
}

func autoCreate(c *client) []float64 {
	c.setQuota("client-id", c.name)
	for i := range 6 {
		c.metadata(fmt.Sprint("auto-", i), true)
	}
	<-time.After(5 * time.Second)
	created := 0.0
	for i := range 6 {
		if exists, _ := c.metadata(fmt.Sprint("auto-", i), false); exists {
			created++
		}
	}
	return []float64{created}
}
