package broker

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/fields"
	"ottla/internal/protocol/migrate"
)

func TestRescueCommandOmitsAbortedRecords(t *testing.T) {
	result := &migrate.Response{Error: migrate.SourceRestored}
	result.Topics = []migrate.Topic{{Problem: migrate.SourceRestored}}
	resp := migrationResponse(kmsg.NewPtrIncrementalAlterConfigsRequest(), result)
	content, _ := fields.Tagged(&resp.(*kmsg.IncrementalAlterConfigsResponse).UnknownTags, migrate.Tag)
	if strings.Count(string(content), "ottla consume TOPIC --isolation-level read_committed -o json") != 2 {
		t.Errorf("the command saves aborted records: %s", content)
	}
}
