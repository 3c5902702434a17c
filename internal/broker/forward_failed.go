package broker

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
)

// forwardFailed returns the response to a change for which the controller has sent none. nil closes the connection.
//
// An unknown outcome is REQUEST_TIMED_OUT, as in Kafka's ForwardingManager. A closed connection would make the client
// repeat the change, and report for example that its own topic already exists.
//
// A change that was not executed should be repeated. Clients expect NOT_CONTROLLER only from the APIs that they send to
// the controller, so for the others the connection is closed.
func forwardFailed(req kmsg.Request, err error) kmsg.Response {
	if migrationField(req) != nil { // Only the presence of the field is read, because its frame may have been reused.
		return migrationResponse(req, &migrate.Response{Error: "the cluster's controller did not respond", Retry: true})
	}
	if !errors.Is(err, ErrNoController) {
		return changeError(req, codeRequestTimedOut,
			new("The controller did not respond. The change may or may not have been made."))
	}
	switch kmsg.Key(req.Key()) {
	case kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterPartitionAssignments,
		kmsg.AlterUserSCRAMCredentials, kmsg.UpdateFeatures:
		return changeError(req, codeNotController, new("No controller is available. Nothing was changed."))
	}
	return nil
}

// changeError returns a response with the same error for each element of a request, or nil for an unknown API.
func changeError(request kmsg.Request, code int16, why *string) kmsg.Response {
	response := request.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.CreateTopicsResponse:
		for _, t := range request.(*kmsg.CreateTopicsRequest).Topics {
			out := kmsg.NewCreateTopicsResponseTopic()
			out.Topic = t.Topic
			out.ErrorCode = code
			out.ErrorMessage = why
			resp.Topics = append(resp.Topics, out)
		}
	case *kmsg.DeleteTopicsResponse:
		resp.Topics = deletionErrors(request.(*kmsg.DeleteTopicsRequest), code, why)
	case *kmsg.CreatePartitionsResponse:
		for _, t := range request.(*kmsg.CreatePartitionsRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.CreatePartitionsResponseTopic{
				Topic:        t.Topic,
				ErrorCode:    code,
				ErrorMessage: why,
			})
		}
	case *kmsg.CreateACLsResponse:
		for range request.(*kmsg.CreateACLsRequest).Creations {
			resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: code, ErrorMessage: why})
		}
	case *kmsg.DeleteACLsResponse:
		for range request.(*kmsg.DeleteACLsRequest).Filters {
			resp.Results = append(resp.Results, kmsg.DeleteACLsResponseResult{ErrorCode: code, ErrorMessage: why})
		}
	case *kmsg.AlterConfigsResponse:
		for _, x := range request.(*kmsg.AlterConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
				ResourceType: x.ResourceType,
				ResourceName: x.ResourceName,
				ErrorCode:    code,
				ErrorMessage: why,
			})
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, x := range request.(*kmsg.IncrementalAlterConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
				ResourceType: x.ResourceType,
				ResourceName: x.ResourceName,
				ErrorCode:    code,
				ErrorMessage: why,
			})
		}
	case *kmsg.AlterClientQuotasResponse:
		for _, e := range request.(*kmsg.AlterClientQuotasRequest).Entries {
			out := kmsg.AlterClientQuotasResponseEntry{ErrorCode: code, ErrorMessage: why}
			for _, part := range e.Entity {
				out.Entity = append(out.Entity, kmsg.AlterClientQuotasResponseEntryEntity{
					Type: part.Type,
					Name: part.Name,
				})
			}
			resp.Entries = append(resp.Entries, out)
		}
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		for _, name := range alteredUsers(request.(*kmsg.AlterUserSCRAMCredentialsRequest)) {
			resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{
				User:         name,
				ErrorCode:    code,
				ErrorMessage: why,
			})
		}
	case *kmsg.AlterPartitionAssignmentsResponse:
		resp.ErrorCode = code
		resp.ErrorMessage = why
		resp.Topics = reassignmentErrors(request.(*kmsg.AlterPartitionAssignmentsRequest), code, why)
	case *kmsg.UpdateFeaturesResponse:
		resp.ErrorCode = code
		resp.ErrorMessage = why
	default:
		return nil
	}
	return response
}

// deletionErrors returns an error for each topic of a request, which lists them in one of two fields by its version.
func deletionErrors(req *kmsg.DeleteTopicsRequest, code int16, why *string) []kmsg.DeleteTopicsResponseTopic {
	var topics []kmsg.DeleteTopicsResponseTopic
	for _, name := range req.TopicNames {
		topics = append(topics, kmsg.DeleteTopicsResponseTopic{Topic: &name, ErrorCode: code, ErrorMessage: why})
	}
	for _, t := range req.Topics {
		topics = append(topics, kmsg.DeleteTopicsResponseTopic{
			Topic:        t.Topic,
			TopicID:      t.TopicID,
			ErrorCode:    code,
			ErrorMessage: why,
		})
	}
	return topics
}

func alteredUsers(req *kmsg.AlterUserSCRAMCredentialsRequest) (names []string) {
	for _, d := range req.Deletions {
		names = append(names, d.Name)
	}
	for _, u := range req.Upsertions {
		names = append(names, u.Name)
	}
	return distinct(names)
}

func reassignmentErrors(
	req *kmsg.AlterPartitionAssignmentsRequest, code int16, why *string,
) (topics []kmsg.AlterPartitionAssignmentsResponseTopic) {
	for _, t := range req.Topics {
		out := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{
				Partition:    p.Partition,
				ErrorCode:    code,
				ErrorMessage: why,
			})
		}
		topics = append(topics, out)
	}
	return topics
}
