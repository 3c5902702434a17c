package protobuf

import (
	"errors"
	"fmt"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// This file checks the size of a file before it is parsed. The parser needs up to 5,000 times the memory of its text,
// so a limit on bytes is not enough. TestMemoryOfLargestSchemas in package registry measures what these limits allow.

const (
	// tokensMax limits a schema with its imports. A token is a word, number, string or sign of a text, or a value of a
	// descriptor. Each tokenBytes of it, and of the full name of an element, count as one more.
	tokensMax  = 200_000
	tokenBytes = 24
	// longNameBytes is the part of a full name that counts as yet another token, because names are copied many times.
	longNameBytes = 64
	// textBytes is the part of a text that counts as a token, even if it is a comment.
	textBytes = 64
	// blockTokens is what a type, a oneof or a map counts in addition, and elementTokens any named element.
	blockTokens   = 16
	elementTokens = 2
	// optionTokens is what each token of an option counts, because options are copied several times.
	optionTokens = 2
	// literalTokensMax limits one value in braces. The parser keeps all its entries on a stack of large frames.
	literalTokensMax = 10_000
)

// ErrTooLarge means that a schema may be valid, but that parsing it would take too much memory. It is always wrapped
// with the limit.
var ErrTooLarge = errors.New("the schema with its references exceeds the limit")

var (
	errTokens  = fmt.Errorf("%w of %d tokens, where a type counts as %d", ErrTooLarge, tokensMax, blockTokens)
	errLiteral = fmt.Errorf("%w of %d tokens in the value of one option", ErrTooLarge, literalTokensMax)
)

// meter counts the tokens of a compilation.
type meter struct {
	tokens    int
	unlimited bool // for local files, which the user has chosen
}

func (m *meter) add(tokens int) error {
	m.tokens += tokens
	if m.tokens > tokensMax && !m.unlimited {
		return errTokens
	}
	return nil
}

// addText counts .proto text, and checks its nesting. Brackets need not match, because the parser stops at its first
// error.
func (m *meter) addText(text string) error {
	var (
		depth, literalDepth, literalTokens int // literalDepth is 0 outside the value of an option
		inOption                           bool
		word, previous                     string
	)
	if err := m.add(len(text) / textBytes); err != nil {
		return err
	}
	for text != "" {
		before := text
		word, text = nextWord(text)
		if word == "" && before[0] != '"' && before[0] != '\'' {
			continue
		}
		tokens := 1 + (len(before)-len(text))/tokenBytes
		switch word {
		case "{", "<", "[":
			depth++
			if literalDepth == 0 && word == "{" && previous == "=" {
				literalDepth = depth
				literalTokens = 0
			}
			if literalDepth == 0 && word != "[" {
				tokens += blockTokens
			}
			inOption = literalDepth > 0 || word == "["
		case "}", ">", "]":
			if depth == literalDepth {
				literalDepth = 0
			}
			depth--
		case "option":
			inOption = true
		case ";":
			inOption = literalDepth > 0
		}
		if literalDepth > 0 {
			literalTokens++
		}
		if inOption {
			tokens *= optionTokens
		}
		switch {
		case depth > depthMax:
			return errDepth
		case literalTokens > literalTokensMax:
			return errLiteral
		}
		if err := m.add(tokens); err != nil {
			return err
		}
		previous = word
	}
	return nil
}

// decodeDescriptor counts an encoded file, and then decodes it.
func (m *meter) decodeDescriptor(raw []byte) (*descriptorpb.FileDescriptorProto, error) {
	file := new(descriptorpb.FileDescriptorProto)
	if err := m.addMessage(raw, file.ProtoReflect().Descriptor(), 0); err != nil {
		return nil, err
	}
	return file, proto.UnmarshalOptions{RecursionLimit: depthMax}.Unmarshal(raw, file)
}

// addMessage counts a part of a descriptor. It stops at invalid data, as the decoder does.
func (m *meter) addMessage(raw []byte, of protoreflect.MessageDescriptor, depth int) error {
	if depth > depthMax {
		return errDepth
	}
	tokens := elementTokens
	if of.Name() == "DescriptorProto" || of.Name() == "EnumDescriptorProto" {
		tokens += blockTokens
	}
	err := m.add(tokens)
	for len(raw) > 0 && err == nil {
		number, kind, size := protowire.ConsumeField(raw)
		if size < 0 {
			break
		}
		field := of.Fields().ByNumber(number)
		if field != nil && field.Message() != nil && kind == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(raw)
			inner, _ := protowire.ConsumeBytes(raw[tagSize:])
			err = m.addMessage(inner, field.Message(), depth+1)
		} else {
			err = m.add(1 + size/tokenBytes)
		}
		raw = raw[size:]
	}
	return err
}

// addNames counts the full names of a parsed file, before they are kept. Each repeats the name of its scope.
func (m *meter) addNames(file *descriptorpb.FileDescriptorProto) error {
	return walk.DescriptorProtos(file, func(name protoreflect.FullName, _ proto.Message) error {
		if len(name) > nameBytesMax {
			return errLongName
		}
		return m.add(elementTokens + len(name)/tokenBytes + len(name)/longNameBytes)
	})
}
