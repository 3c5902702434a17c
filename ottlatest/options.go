package ottlatest

import "io"

// Option changes how a broker is started. The zero Option changes nothing.
type Option struct{ apply func(*settings) }

type settings struct {
	topics []topic
	config []string // key=value
	log    io.Writer
}

type topic struct {
	name       string
	partitions int32
}

// Topic creates a topic before Run or Start returns. If the topic already exists in log.dirs, its partition count must
// match.
func Topic(name string, partitions int32) Option {
	return Option{func(s *settings) { s.topics = append(s.topics, topic{name, partitions}) }}
}

// Config sets a broker configuration key. The keys are listed in docs/configuration.md; most are the same as Kafka's.
// If a key is set more than once, the last value wins.
func Config(key, value string) Option {
	return Option{func(s *settings) { s.config = append(s.config, key+"="+value) }}
}

// Log sends the broker's log to w. The keys logging.level and logging.format control the output.
func Log(w io.Writer) Option {
	return Option{func(s *settings) { s.log = w }}
}
