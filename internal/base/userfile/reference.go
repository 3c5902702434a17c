package userfile

import "regexp"

// reference matches ${PROVIDER:KEY} and ${PROVIDER:PATH:KEY}.
var reference = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)

// HasReference reports whether value contains a reference to a Kafka config provider (see Kafka's ConfigTransformer).
func HasReference(value string) bool { return reference.MatchString(value) }
