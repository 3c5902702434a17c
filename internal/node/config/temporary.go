package config

// TemporaryPreset returns the settings of a broker that serves one run of tests, for Input.Preset. It takes a free
// loopback port and little memory, and keeps its data in dir.
func TemporaryPreset(dir string) []string {
	return []string{
		"log.dirs=" + dir,
		"listeners=127.0.0.1:0",
		"http.listener=off",
		"group.initial.rebalance.delay.ms=0",
		"log.free.disk.min.bytes=0",
		"producer.state.memory.bytes=2097152",
	}
}
