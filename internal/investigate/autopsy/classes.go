package autopsy

import (
	"slices"
	"strings"

	"ottla/internal/investigate/diagnose/judge"
)

// bulkClasses take part in producers' entries or are worth naming by themselves. They belong to everybody, so that no cause
// is told by them alone.
var bulkClasses = map[string]bool{
	"java.util.HashMap$Node": true, "java.lang.Long": true, "java.util.ArrayDeque": true, "java.util.OptionalLong": true,
	"[Ljava.lang.Object;": true, "[B": true, "java.nio.HeapByteBuffer": true, "[Ljava.util.HashMap$Node;": true,
	"scala.collection.mutable.Queue": true, "scala.collection.mutable.HashMap$Node": true, "scala.collection.mutable.DefaultEntry": true,
	"scala.collection.mutable.LinkedList": true, "scala.collection.mutable.ArrayDeque": true, "scala.collection.mutable.MutableList": true,
	"java.lang.Object[]": true, "byte[]": true,
}

// producerClasses are those of producers' entries and their neighbours, which also tell the version.
var producerClasses = map[string]bool{
	"ProducerIdEntry": true, "ProducerStateEntry": true, "BatchMetadata": true, "ProducerStateManager": true, "ProducerStateManagerConfig": true, "UnifiedLog": true, "Log": true,
}

// groupClasses have one object for each group that a coordinator keeps. GroupMetadata is that of Kafka before 4.0.
var groupClasses = []string{"GroupMetadata", "GenericGroup", "ClassicGroup", "ConsumerGroup", "ShareGroup", "StreamsGroup"}

// knownClass says whether the class is worth keeping: rules know it, or it tells the version or the size of an entry.
func knownClass(name string) bool {
	if bulkClasses[name] {
		return true
	}
	return ofKafka(name) && (producerClasses[simpleName(name)] || slices.Contains(groupClasses, simpleName(name)) || judge.HeapClass(simpleName(name)))
}

func ofKafka(class string) bool {
	return strings.HasPrefix(class, "kafka.") || strings.HasPrefix(class, "org.apache.kafka.")
}

func simpleName(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }
