package cli

import (
	"io"

	"ottla/internal/cli/output"
	"ottla/internal/schema/protobuf"
)

// warnOfTypeAfterMap prints a warning if a .proto file and its compiled form have different message indexes.
func (v *schemaVersion) warnOfTypeAfterMap(w io.Writer) {
	if v.Type != typeProtobuf {
		return
	}
	if name := protobuf.TypeAfterMap(v.Schema); name != "" {
		output.PrintLine(w, "warning: the message %s follows a map field. Serializers with auto.register.schemas=false write a shifted message index for it, and its records are read as another type. Declare nested messages before maps.", name)
	}
}
