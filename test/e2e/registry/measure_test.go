//go:build e2e

package registry

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

// typical returns an Avro schema of about 1 KB.
func typical(n int) sr.Schema {
	fields := []string{fmt.Sprintf(`{"name":"id%d","type":"long","default":0}`, n)}
	for i := range 15 {
		fields = append(fields, fmt.Sprintf(`{"name":"attribute%d","type":["null","string"],"default":null}`, i))
	}
	return sr.Schema{
		Schema: `{"type":"record","name":"Order","namespace":"com.example","fields":[` +
			strings.Join(fields, ",") + `]}`,
	}
}

// residentMB returns a field of the memory of a process, such as VmRSS.
func residentMB(pid int, field string) float64 {
	_, rest, _ := strings.Cut(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)))), field+":")
	return must(strconv.ParseFloat(strings.Fields(rest)[0], 64)) * 1024 / 1e6
}

func processorTime(pid int) time.Duration {
	_, rest, _ := strings.Cut(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))), ") ")
	fields := strings.Fields(rest)
	return time.Duration(must(strconv.Atoi(fields[11]))+must(strconv.Atoi(fields[12]))) * 10 * time.Millisecond
}

// memory gives each version its own subject and id, which needs the most memory.
func (l *lab) memory() {
	const versions, growthMax = 100_000, 100
	s := l.start("broker", "", registryOff)
	l.ottla(s, "", "topic", "create", "_schemas", "--set", "cleanup.policy=compact")
	client := s.kafka(kgo.DefaultProduceTopic("_schemas"), kgo.ProducerBatchMaxBytes(16<<10),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for id := 1; id <= versions; id++ {
		subject := fmt.Sprintf("com.example.orders.%d-value", id)
		key := fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject)
		value := must(json.Marshal(object{
			"subject": subject, "version": 1, "id": id, "schema": typical(id).Schema, "deleted": false,
		}))
		client.Produce(l.Ctx, kgo.KeySliceRecord([]byte(key), value), func(_ *kgo.Record, err error) { l.Must(err) })
	}
	l.Must(client.Flush(l.Ctx))
	client.Close()
	l.Must(s.Stop(l.Ctx))
	l.restart(s, "schema.registry.listener="+strings.TrimPrefix(s.url, "http://"))
	ready, _ := s.Find("msg=ready")
	before := residentMB(s.Pid(), "VmRSS")
	l.Logf("with %d versions of 1 KB, the broker is ready after %v with %.0f MB",
		versions, ready.At.Sub(s.Started).Round(time.Millisecond), before)
	step := func(name string, try func() error) {
		start := time.Now()
		used := processorTime(s.Pid())
		l.Await(name, func() error {
			err := try()
			l.Require(err == nil || hasStatus(err, http.StatusServiceUnavailable), "%s: %v", name, err)
			return err
		})
		l.Logf("%s: %v, of which %v are processor time; memory has grown by %.0f MB at most", name,
			time.Since(start).Round(time.Millisecond), processorTime(s.Pid())-used, residentMB(s.Pid(), "VmHWM")-before)
	}
	step("the first lookup", func() error { return l.wantID(s, versions) })
	step("the first new version", func() error {
		used := processorTime(s.Pid())
		id, err := s.RegisterSchema(l.Ctx, "new", typical(versions-1), -1, -1)
		l.Require(err != nil || id == versions-1, "a known schema has got the id %d, want %d", id, versions-1)
		l.Require(processorTime(s.Pid())-used < time.Second, "a new version needs more than 1 s of processor time")
		return err
	})
	step("20,000 lookups of other ids", func() (err error) {
		for id := 1; id < versions && err == nil; id += 5 {
			err = l.wantID(s, id)
		}
		return err
	})
	l.Require(residentMB(s.Pid(), "VmHWM")-before <= growthMax, "memory has grown by more than %d MB", growthMax)
}

func (l *lab) wantID(s *server, id int) error {
	got, err := s.SchemaByID(l.Ctx, id)
	l.Require(err != nil || got.Schema == typical(id).Schema, "the id %d names %s", id, got.Schema)
	return err
}

func (l *lab) speed() {
	const schemas, rounds, ratioMin = 100, 3, 5
	karapace, process := l.startKarapace(l.start("source", "", registryOff))
	ottla := l.start("broker", "")
	names, servers, pids := []string{"Karapace", "Ottla"}, []*server{karapace, ottla}, []int{process.Pid(), ottla.Pid()}
	for _, s := range servers {
		for id := 1; id <= schemas; id++ {
			l.Require(must(s.RegisterSchema(l.Ctx, fmt.Sprint("s", id), typical(id), -1, -1)) == id,
				"want the id %d", id)
		}
	}
	var count [2]int64
	var used [2]time.Duration
	for round := range 2 * rounds { // They take turns, so that other load affects both.
		i := round % 2
		before := processorTime(pids[i])
		count[i] += l.lookUp(servers[i], schemas)
		used[i] += processorTime(pids[i]) - before
	}
	for i, name := range names {
		l.Logf("%s: %.0f lookups/s, with %v of processor time for each", name,
			float64(count[i])/(rounds**duration).Seconds(),
			(used[i] / time.Duration(count[i])).Round(100*time.Nanosecond))
	}
	l.Logf("Ottla has %.1f times the rate", float64(count[1])/float64(count[0]))
	l.Require(count[1] >= ratioMin*count[0], "want at least %d times", ratioMin)
}

// lookUp requests random ids on eight connections, and returns the number of responses.
func (l *lab) lookUp(s *server, ids int) int64 {
	var count atomic.Int64
	var clients sync.WaitGroup
	address := strings.TrimPrefix(s.url, "http://")
	end := time.Now().Add(*duration)
	for range 8 {
		clients.Go(func() {
			conn := must(net.Dial("tcp", address))
			defer conn.Close()
			l.Must(conn.SetDeadline(end.Add(waitMax)))
			for in := bufio.NewReader(conn); time.Now().Before(end); count.Add(1) {
				must(fmt.Fprintf(conn, "GET /schemas/ids/%d HTTP/1.1\r\nHost: %s\r\n\r\n", 1+rand.IntN(ids), address))
				resp, err := http.ReadResponse(in, nil)
				l.Must(err)
				l.Require(resp.StatusCode == http.StatusOK && must(io.Copy(io.Discard, resp.Body)) > 1000,
					"a lookup has status %d, or no schema", resp.StatusCode)
				l.Must(resp.Body.Close())
			}
		})
	}
	clients.Wait()
	return count.Load()
}
