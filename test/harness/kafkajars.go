package harness

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// below reports whether version is older than major.minor.
func below(version string, major, minor int) bool {
	var a, b int
	_, _ = fmt.Sscanf(version, "%d.%d", &a, &b) // An invalid version fails later, when Maven fetches the jars.
	return a < major || (a == major && b < minor)
}

// kafkaPOM returns a Maven POM that depends on the broker, and on a logging library that works on a current JDK.
func kafkaPOM(version string) string {
	const log4j = "org.apache.logging.log4j:log4j-"
	artifacts := []string{"org.apache.kafka:kafka_2.13:" + version, log4j + "slf4j-impl:2.26.1", log4j + "core:2.26.1"}
	if below(version, 4, 0) {
		artifacts = []string{"org.apache.kafka:kafka_2.12:" + version, "ch.qos.reload4j:reload4j:1.2.25",
			"org.slf4j:slf4j-reload4j:1.7.36"}
	}
	if below(version, 2, 4) { // These versions use ZooKeeper 3.4, which cannot resolve host names on Java 14 and later.
		artifacts = append(artifacts, "org.apache.zookeeper:zookeeper:3.5.9")
	}
	return pomOf(artifacts...)
}

// pomOf returns a Maven POM that depends on the artifacts, each given as GROUP:NAME:VERSION.
func pomOf(artifacts ...string) string {
	tags := func(artifact string) (xml string) {
		for i, value := range strings.Split(artifact, ":") {
			xml += fmt.Sprintf("<%[1]s>%[2]s</%[1]s>", []string{"groupId", "artifactId", "version"}[i], value)
		}
		return xml
	}
	pom := "<project><modelVersion>4.0.0</modelVersion>" + tags("ottla:kafka:1") + "<dependencies>\n"
	for _, artifact := range append(artifacts, "org.slf4j:slf4j-api:1.7.36") {
		pom += "<dependency>" + tags(artifact) + "<exclusions>"
		excluded := []string{"log4j:log4j", "org.slf4j:slf4j-log4j12", "org.apache.yetus:audience-annotations"}
		for _, old := range excluded {
			pom += "<exclusion>" + tags(old) + "</exclusion>"
		}
		pom += "</exclusions></dependency>\n"
	}
	return pom + "</dependencies></project>\n"
}

// KafkaClassPath returns the class path of a version of Kafka. Maven fetches the jars once, into the directory $CACHE,
// or else into test/compat/.cache of the current module.
func KafkaClassPath(ctx context.Context, version string) (string, error) {
	return classPath(ctx, "kafka-"+version, kafkaPOM(version))
}

func classPath(ctx context.Context, name, project string) (string, error) {
	cache := os.Getenv("CACHE")
	if cache == "" {
		root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "ottla").Output()
		if err != nil {
			return "", fmt.Errorf("failed to find Ottla's module; run this inside it, or set CACHE: %w", err)
		}
		cache = filepath.Join(strings.TrimSpace(string(root)), "test", "compat", ".cache")
	}
	pom := []byte(project)
	jars, err := filepath.Abs(filepath.Join(cache, fmt.Sprintf("%s-%08x", name, crc32.ChecksumIEEE(pom))))
	if err != nil {
		return "", err
	}
	if _, err = os.Stat(jars); err != nil {
		err = fetchJars(ctx, pom, jars)
	}
	return filepath.Join(jars, "*"), err
}

// fetchJars creates the directory jars atomically, so that concurrent checks can share it.
func fetchJars(ctx context.Context, pom []byte, jars string) error {
	if err := os.MkdirAll(filepath.Dir(jars), 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(filepath.Dir(jars), "fetch-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), pom, 0o644); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "mvn", "-q", "-B", "-f", filepath.Join(dir, "pom.xml"),
		"dependency:copy-dependencies", "-DoutputDirectory="+dir, "-DincludeScope=runtime")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("failed to fetch %s with Maven: %w\n%s", filepath.Base(jars), err, out)
	}
	if err := os.Rename(dir, jars); err != nil && !os.IsExist(err) {
		return err
	}
	return nil
}

// withLogging returns the arguments of java for a broker that writes its logs as Kafka's own configuration does.
func (k *Kafka) withLogging(ctx context.Context) ([]string, error) {
	path, err := KafkaClassPath(ctx, k.Version)
	if err != nil {
		return nil, err
	}
	config := log4j2Config
	flag := "-Dlog4j2.configurationFile="
	if below(k.Version, 4, 0) {
		config = log4jConfig
		flag = "-Dlog4j.configuration=file:"
	}
	file := k.file("log4j.properties")
	config = strings.ReplaceAll(config, "DIR", k.Dir)
	return []string{flag + file, "-cp", path}, os.WriteFile(file, []byte(config), 0o600)
}

const log4jConfig = `log4j.rootLogger=INFO, server
log4j.appender.server=org.apache.log4j.FileAppender
log4j.appender.server.File=DIR/logs/server.log
log4j.appender.server.layout=org.apache.log4j.PatternLayout
log4j.appender.server.layout.ConversionPattern=[%d] %p %m (%c)%n
log4j.appender.controller=org.apache.log4j.FileAppender
log4j.appender.controller.File=DIR/logs/controller.log
log4j.appender.controller.layout=org.apache.log4j.PatternLayout
log4j.appender.controller.layout.ConversionPattern=[%d] %p %m (%c)%n
log4j.appender.request=org.apache.log4j.FileAppender
log4j.appender.request.File=DIR/logs/kafka-request.log
log4j.appender.request.layout=org.apache.log4j.PatternLayout
log4j.appender.request.layout.ConversionPattern=[%d] %p %m (%c)%n
log4j.logger.kafka.request.logger=WARN, request
log4j.additivity.kafka.request.logger=false
log4j.logger.org.apache.zookeeper=WARN
log4j.logger.kafka.controller=TRACE, controller
log4j.additivity.kafka.controller=false
log4j.logger.org.apache.kafka.controller=INFO, controller
log4j.additivity.org.apache.kafka.controller=false
`

const log4j2Config = `status=error
appender.server.type=File
appender.server.name=server
appender.server.fileName=DIR/logs/server.log
appender.server.layout.type=PatternLayout
appender.server.layout.pattern=[%d] %p %m (%c)%n
appender.controller.type=File
appender.controller.name=controller
appender.controller.fileName=DIR/logs/controller.log
appender.controller.layout.type=PatternLayout
appender.controller.layout.pattern=[%d] %p %m (%c)%n
appender.request.type=File
appender.request.name=request
appender.request.fileName=DIR/logs/kafka-request.log
appender.request.layout.type=PatternLayout
appender.request.layout.pattern=[%d] %p %m (%c)%n
rootLogger.level=info
rootLogger.appenderRef.server.ref=server
logger.controller.name=org.apache.kafka.controller
logger.controller.level=info
logger.controller.additivity=false
logger.controller.appenderRef.controller.ref=controller
logger.request.name=kafka.request.logger
logger.request.level=warn
logger.request.additivity=false
logger.request.appenderRef.request.ref=request
`
