package harness

import "context"

// mirrorMakerVersion is older than KafkaVersion, whose MirrorMaker is not available as a jar.
const mirrorMakerVersion = "4.3.2"

// MirrorMakerJVM are the options that Kafka's connect-mirror-maker.sh gives to Java.
var MirrorMakerJVM = []string{"-Xms256M", "-Xmx2G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
	"-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15"}

// MirrorMaker returns the equivalent of connect-mirror-maker.sh, which logs to its standard error. The caller appends
// the name of a configuration file. The jars are fetched like those of KafkaClassPath.
func MirrorMaker(ctx context.Context) (command []string, err error) {
	path, err := classPath(ctx, "mirrormaker-"+mirrorMakerVersion,
		pomOf("org.apache.kafka:connect-mirror:"+mirrorMakerVersion, "org.slf4j:slf4j-simple:1.7.36"))
	command = append([]string{"java"}, MirrorMakerJVM...)
	return append(command, "-cp", path, "org.apache.kafka.connect.mirror.MirrorMaker"), err
}
