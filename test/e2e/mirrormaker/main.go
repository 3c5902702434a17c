// Command mirrormaker runs the MirrorMaker 2 recipes of docs/migrate/mirrormaker.md between Apache Kafka and Ottla,
// and compares the records and a group's position afterwards. It changes only the addresses in the page's text.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/test/harness"
)

// recipeMax limits the time for one direction.
const recipeMax = 4 * time.Minute

var codeBlock = regexp.MustCompile("(?s)```[^\n]+\n(.*?)```")

func main() {
	binary := flag.String("ottla", "bin/ottla", "the `binary` to check")
	page := flag.String("page", "docs/migrate/mirrormaker.md", "the `page` with the recipes")
	flag.Parse()
	if err := run(context.Background(), *binary, *page); err != nil {
		fmt.Fprintln(os.Stderr, "mirrormaker:", err)
		os.Exit(1)
	}
}

// check is the state of a run.
type check struct {
	binary, dir string
	properties  string
	prelude     string // defines the page's programs as shell functions
	kafka       *cluster
}

func run(ctx context.Context, binary, page string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	blocks := codeBlock.FindAllStringSubmatch(string(text), -1)
	if len(blocks) != 3 {
		return fmt.Errorf("%s has %d code blocks, want the configuration and two recipes", page, len(blocks))
	}
	c, err := newCheck(ctx, binary, blocks[0][1])
	if err != nil {
		return err
	}
	kafka, err := harness.StartKafka(ctx, harness.KafkaOptions{
		Dir:      filepath.Join(c.dir, "kafka"),
		Settings: harness.KafkaSmall,
	})
	if err != nil {
		return err
	}
	defer kafka.Kill()
	if c.kafka, err = connect(kafka.Address); err != nil {
		return err
	}
	defer c.kafka.Close()
	if err := c.direction(ctx, "to-ottla", blocks[1][1], c.prepareKafka); err != nil {
		return err
	}
	if err := c.direction(ctx, "back-to-kafka", blocks[2][1], c.cutOver); err != nil {
		return err
	}
	kafka.Kill()
	return os.RemoveAll(c.dir) // After a failure, the logs remain.
}

func newCheck(ctx context.Context, binary, properties string) (*check, error) {
	command, err := harness.MirrorMaker(ctx)
	if err != nil {
		return nil, err
	}
	for i, word := range command {
		command[i] = phrase.ShellWord(word)
	}
	c := &check{properties: properties}
	if c.binary, err = filepath.Abs(binary); err != nil {
		return nil, err
	}
	c.prelude = fmt.Sprintf("set -eo pipefail\nottla() { %s \"$@\"; }\nconnect-mirror-maker.sh() { exec %s \"$@\"; }\n",
		phrase.ShellWord(c.binary), strings.Join(command, " "))
	c.dir, err = os.MkdirTemp("", "mirrormaker-")
	return c, err
}

// prepareKafka gives Kafka the topic, and returns it as the source.
func (c *check) prepareKafka(ctx context.Context, _ *cluster) (*cluster, error) {
	configs := map[string]*string{"retention.ms": new("-1"), "max.message.bytes": new(fmt.Sprint(2 * largeBytes))}
	_, err := c.kafka.admin.CreateTopic(ctx, partitions, 1, configs, topic)
	if err != nil {
		return nil, err
	}
	return c.kafka, c.kafka.write(ctx, "before", 0, 1)
}

// cutOver moves the topic to Ottla, and returns that as the source. One partition has records only from before the
// cut-over, one only from after it, and one has both.
func (c *check) cutOver(ctx context.Context, ottla *cluster) (*cluster, error) {
	for _, args := range [][]string{{"migrate", "start", "--from", c.kafka.address}, {"migrate", "finish"}} {
		cmd := exec.CommandContext(ctx, c.binary, append(args, "-b", ottla.address, "--topics", topic)...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("%s: %w\n%s", args, err, out)
		}
	}
	return ottla, ottla.write(ctx, "after", 1, 2)
}

// direction runs a recipe with a new Ottla, until both clusters have the state that prepare gave to the source.
func (c *check) direction(
	ctx context.Context, name, recipe string, prepare func(context.Context, *cluster) (*cluster, error),
) error {
	ctx, cancel := context.WithTimeout(ctx, recipeMax)
	defer cancel()
	data := filepath.Join(c.dir, name)
	broker, err := harness.Start(ctx, harness.Options{
		Binary:   c.binary,
		Data:     data,
		Log:      data + ".log",
		Settings: []string{"auto.create.topics.enable=false"},
	})
	if err != nil {
		return err
	}
	defer broker.Kill()
	ottla, err := connect(broker.Address)
	if err != nil {
		return err
	}
	defer ottla.Close()
	source, err := prepare(ctx, ottla)
	if err != nil {
		return err
	}
	want, err := source.state(ctx)
	addresses := strings.NewReplacer("kafka1:9092", c.kafka.address, "ottla1:9092", ottla.address)
	properties := []byte(addresses.Replace(c.properties))
	if err := errors.Join(err, os.WriteFile(filepath.Join(c.dir, "mm2.properties"), properties, 0o600)); err != nil {
		return err
	}
	cmd := exec.Command("bash", "-c", c.prelude+addresses.Replace(recipe))
	cmd.Dir = c.dir
	mirror, err := harness.StartProcess(cmd, data+".mirror.log")
	if err != nil {
		return err
	}
	defer mirror.Kill()
	slowly := time.NewTicker(time.Second)
	defer slowly.Stop()
	err = mirror.Poll(ctx, func() error {
		<-slowly.C
		return errors.Join(c.kafka.has(ctx, want), ottla.has(ctx, want))
	})
	if err == nil {
		fmt.Printf("%s: both clusters have\n%s", name, want)
	}
	return err
}
