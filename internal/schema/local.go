package schema

import (
	"fmt"
	"strings"

	"ottla/internal/schema/protobuf"
)

// ParseProtoTypes converts entries of the form TOPIC=MESSAGE or TOPIC:key=MESSAGE to Options.ProtoTypes.
func ParseProtoTypes(entries []string) (map[string]string, error) {
	types := map[string]string{}
	for _, entry := range entries {
		part, message, _ := strings.Cut(entry, "=")
		if topic := strings.TrimSuffix(part, ":key"); topic == "" || message == "" || strings.Contains(topic, ":") {
			return nil, fmt.Errorf("invalid entry %q: want TOPIC=MESSAGE or TOPIC:key=MESSAGE", entry)
		}
		types[part] = message
	}
	return types, nil
}

// loadLocal compiles the configured .proto files, and records the message type of each topic's keys and values. If
// there are files, they must define all those types.
func (s *Schemas) loadLocal(o Options) (err error) {
	if len(o.ProtoFiles) > 0 {
		s.local, err = protobuf.Load(o.ProtoFiles, o.ProtoPaths)
		if err != nil {
			return err
		}
	}
	for part, message := range o.ProtoTypes {
		topic, isKey := strings.CutSuffix(part, ":key")
		s.types[subject{topic: topic, key: isKey}] = message
		if s.local == nil {
			continue
		}
		if _, err := s.local.ByName(message); err != nil {
			return err
		}
	}
	return nil
}

// Messages returns the message types of the local files.
func (s *Schemas) Messages() []string {
	if s == nil || s.local == nil {
		return nil
	}
	return s.local.Names()
}

// messageType returns the message type that the user chose for p, or "".
func (s *Schemas) messageType(p Part) string {
	if p.Message != "" {
		return p.Message
	}
	return s.types[subject{topic: p.Topic, key: p.Key}]
}

// localMessage returns a message type of the local files. s may be nil.
func (s *Schemas) localMessage(name string) (*protobuf.Message, Ref, error) {
	if s == nil || s.local == nil {
		return nil, Ref{}, fmt.Errorf("message type %.200q is unknown, because no .proto files are configured", name)
	}
	m, err := s.local.ByName(name)
	if err != nil {
		return nil, Ref{}, err
	}
	return m, Ref{Format: Protobuf, Message: m.Name()}, nil
}

// decodeLocal decodes data with the local message type that the user chose for p. It returns ErrPlain if there is no
// such choice, or no local file.
//
// If a registry's serializer has framed the data, with a prefix or a record header, the schema id is ignored, and the
// message index selects the type within the file of the chosen one. A prefix is unambiguous, because no Protobuf
// message starts with a zero byte.
func (s *Schemas) decodeLocal(dst []byte, p Part, data []byte) ([]byte, Ref, error) {
	name := s.messageType(p)
	if name == "" || s.local == nil {
		return dst, Ref{}, ErrPlain
	}
	m, ref, err := s.localMessage(name)
	if err != nil {
		return dst, ref, err
	}
	if f, found := readFrame(p, data); found {
		var index []int
		index, data, err = f.message(nil)
		if err == nil && len(index) > 0 { // A header may lack the index.
			m, err = m.InSameFile(index)
		}
		if err != nil {
			return dst, ref, ref.mismatch(err)
		}
		ref.Message = m.Name()
	}
	out, err := m.AppendJSON(dst, data)
	if err != nil {
		return dst, ref, ref.mismatch(err)
	}
	return out, ref, nil
}
