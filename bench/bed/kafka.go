package bed

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/bench/results"
	"ottla/internal/investigate/measure"
)

// Become turns fsync on (results.KafkaFsync) or off (results.Kafka) in a running Kafka, so that both configurations are
// measured in the same warmed-up JVM.
func (k *Broker) Become(ctx context.Context, kind results.Broker) error {
	if kind == k.Kind {
		return nil
	}
	setting := never
	if kind == results.KafkaFsync {
		setting = each
	}
	name, value, _ := strings.Cut(setting, "=")
	return k.Admin(ctx, func(ctx context.Context, admin *kadm.Client) error {
		responses, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: name, Value: &value}})
		if err == nil {
			err = responses[0].Err
		}
		if err != nil {
			return fmt.Errorf("failed to set %s: %w", setting, err)
		}
		k.Kind = kind
		// Poll until the broker reports the new value, because the controller responds before the broker has applied
		// the change.
		return k.Await(ctx, time.Minute, func() bool {
			described, _ := admin.DescribeBrokerConfigs(ctx)
			for _, broker := range described {
				for _, c := range broker.Configs {
					if c.Key == name && c.MaybeValue() == value {
						return true
					}
				}
			}
			return false
		})
	})
}

// CompilerCPU returns the processor time that the JVM's just-in-time compilers have used.
func (k *Broker) CompilerCPU() (time.Duration, error) { return CompilerCPU(k.PID()) }

// KafkaJVM returns the options of Kafka's JVM, which Setup reports.
func KafkaJVM() []string { return jvm(kafkaHeap) }

// CompilerCPU is like Broker.CompilerCPU for any JVM.
func CompilerCPU(pid int) (sum time.Duration, err error) {
	tasks := fmt.Sprintf("/proc/%d/task/", pid)
	threads, err := os.ReadDir(tasks)
	found := false
	for _, thread := range threads {
		// The compiler threads are named "C1 CompilerThread0" and "C2 CompilerThread0", but Linux truncates thread
		// names to 15 characters.
		if name, _ := os.ReadFile(tasks + thread.Name() + "/comm"); !strings.Contains(string(name), "CompilerThre") {
			continue
		}
		stat, _ := os.ReadFile(tasks + thread.Name() + "/schedstat") // ignore errors: the thread may have exited
		running, _, _ := strings.Cut(string(stat), " ")
		if nanoseconds, err := strconv.ParseInt(running, 10, 64); err == nil {
			sum += time.Duration(nanoseconds)
			found = true
		}
	}
	if err == nil && !found {
		err = fmt.Errorf("%s has no schedstat of a compiler thread", tasks)
	}
	return sum, err
}

// ClientCPU returns the processor time that the benchmark's clients have used. It is the sum for this process, which
// runs the Go clients, and for the external tool that Bed.Follow is running, if any.
func (b *Bed) ClientCPU() time.Duration {
	self, _ := measure.ReadProcess(os.Getpid())
	tool, _ := measure.ReadProcess(b.followed) // The tool's statistics remain readable until Follow has reaped it.
	return self.CPU + tool.CPU
}
