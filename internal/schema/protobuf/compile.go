package protobuf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// The limits of one compilation.
const (
	fileBytesMax   = 1 << 20
	sourceBytesMax = 16 << 20
	filesMax       = 2000
	compileTimeMax = 30 * time.Second // checked before each file; fileBytesMax bounds the time of one
)

// Compile compiles the file main and its imports. sources maps a file's name to its text, or to its
// FileDescriptorProto in base64. The files of google/protobuf, google/type and confluent are built in.
func Compile(ctx context.Context, main string, sources map[string]string) (*Files, error) {
	return compile(ctx, sourceMap(sources), []string{main})
}

// source provides the files of a compilation.
type source interface {
	// find returns the unique path of the file that importer imports as name.
	find(importer, name string) (path string, found bool)
	read(path string) (string, error)
}

type sourceMap map[string]string

func (s sourceMap) find(_, name string) (string, bool) {
	_, found := s[name]
	return name, found
}

func (s sourceMap) read(path string) (string, error) { return s[path], nil }

// fileSet is a set of paths.
type fileSet map[string]bool

// compiler links parsed files with protodesc. protocompile's own linker is omitted to keep the binary small.
type compiler struct {
	registry protoregistry.Files
	// exports maps a file to itself and its transitive public imports. The set is nil while the file is being compiled.
	exports  map[string]fileSet
	implicit map[protoreflect.FullName]bool
	bytes    int
	meter    meter
	// missing is the first import that was not found. It matters only if a field needs a type from it: registries have
	// built-in files that only declare options.
	missing error
	// parsed, if set, is called with each file before it is linked.
	parsed func(*descriptorpb.FileDescriptorProto)
}

func newCompiler() (*compiler, error) {
	c := &compiler{exports: map[string]fileSet{}, implicit: map[protoreflect.FullName]bool{}}
	for _, file := range wellKnown() {
		c.exports[file.Path()] = fileSet{file.Path(): true}
		if err := c.registry.RegisterFile(file); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// recoverInvalid turns a panic into an error. The parser panics on some invalid input.
func recoverInvalid(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("the schema is invalid: %v", p)
	}
}

func compile(ctx context.Context, src source, paths []string) (_ *Files, err error) {
	defer recoverInvalid(&err)
	ctx, cancel := context.WithTimeout(ctx, compileTimeMax)
	defer cancel()
	c, err := newCompiler()
	if err != nil {
		return nil, err
	}
	_, c.meter.unlimited = src.(directories)
	files := &Files{implicit: c.implicit}
	for _, path := range paths {
		if err := c.add(ctx, src, path); err != nil {
			return nil, err
		}
		if files.main, err = c.registry.FindFileByPath(c.standIn(path)); err != nil {
			return nil, err
		}
		files.names = appendNames(files.names, files.main.Messages())
	}
	if len(files.names) == 0 {
		return nil, fmt.Errorf("no message type is defined in %s", shorten(strings.Join(paths, ", ")))
	}
	slices.Sort(files.names)
	files.names = slices.Compact(files.names)
	// The resolver needs this type for the content of an Any that the schema lacks.
	if err := c.add(ctx, builtin{}, opaquePath); err != nil {
		return nil, err
	}
	files.types = resolver{dynamicpb.NewTypes(&c.registry)}
	_, err = c.registry.FindDescriptorByName(decimalName)
	files.hasDecimal = err == nil
	return files, nil
}

// standIn returns the path of the built-in file of which path is a copy, or else path.
func (c *compiler) standIn(path string) string {
	if !c.exports[path][path] {
		for original := range c.exports[path] {
			return original
		}
	}
	return path
}

func appendNames(names []string, types protoreflect.MessageDescriptors) []string {
	for i := range types.Len() {
		if desc := types.Get(i); !desc.IsMapEntry() {
			names = appendNames(append(names, string(desc.FullName())), desc.Messages())
		}
	}
	return names
}

// add compiles and registers a file after its imports, unless that is already done.
func (c *compiler) add(ctx context.Context, src source, path string) error {
	switch exports, started := c.exports[path]; {
	case exports != nil:
		return nil
	case started:
		return fmt.Errorf("%s is part of an import cycle", path)
	case len(c.exports) >= filesMax:
		return fmt.Errorf("the schema has more than %d files", filesMax)
	case ctx.Err() != nil:
		return fmt.Errorf("failed to compile %s: %w", path, ctx.Err())
	}
	c.exports[path] = nil
	file, err := c.parse(src, path)
	if err != nil {
		return err
	}
	if c.parsed != nil {
		c.parsed(file)
	}
	if original := wellKnownOriginal(file); original != "" {
		c.exports[path] = c.exports[original]
		return nil
	}
	visible := fileSet{unknownTypePath: true}
	exports := fileSet{path: true}
	for i, name := range file.Dependency {
		imported, err := c.addImport(ctx, src, path, name)
		if err != nil {
			return err
		}
		maps.Copy(visible, imported)
		if slices.Contains(file.PublicDependency, int32(i)) {
			maps.Copy(exports, imported)
		}
	}
	// Public imports can make each file see all others.
	if err := cmp.Or(ctx.Err(), c.meter.add(len(visible))); err != nil {
		return err
	}
	err = c.link(file, visible)
	if err != nil && c.missing != nil && strings.Contains(err.Error(), "cannot resolve") {
		return fmt.Errorf("%s: %s; %w", path, reason(err), c.missing)
	}
	if err != nil {
		return fmt.Errorf("%s: %s", path, reason(err))
	}
	c.exports[path] = exports
	return nil
}

// addImport compiles an imported file, and returns its exports. A missing file has none.
func (c *compiler) addImport(ctx context.Context, src source, importer, name string) (fileSet, error) {
	if exports := c.exports[name]; exports != nil {
		return exports, nil
	}
	for _, s := range []source{src, builtin{}} {
		if path, found := s.find(importer, name); found {
			err := c.add(ctx, s, path)
			return c.exports[path], err
		}
	}
	if c.missing == nil {
		c.missing = fmt.Errorf("%s: %w: %q", importer, errNoImport, shorten(name))
	}
	return nil, nil
}

var errNoImport = errors.New("imported file not found")

// link resolves the type names of a file, validates it, and registers it.
func (c *compiler) link(file *descriptorpb.FileDescriptorProto, visible fileSet) error {
	// Public imports are flattened, because protodesc takes exponential time to follow them.
	file.Dependency = slices.Sorted(maps.Keys(visible))
	file.PublicDependency = nil
	file.WeakDependency = nil
	file.Service = nil
	file.SourceCodeInfo = nil
	local := map[protoreflect.FullName]proto.Message{}
	fields := map[protoreflect.FullName]*descriptorpb.FieldDescriptorProto{}
	err := walk.DescriptorProtos(file, func(name protoreflect.FullName, element proto.Message) error {
		switch element := element.(type) {
		case *descriptorpb.DescriptorProto:
			local[name] = element
			addUnknownField(element, file.GetSyntax() == "editions")
		case *descriptorpb.EnumDescriptorProto:
			local[name] = element
		case *descriptorpb.FieldDescriptorProto:
			fields[name] = element
		}
		return nil
	})
	if err != nil {
		return err
	}
	isType := func(name protoreflect.FullName) bool {
		desc, err := c.registry.FindDescriptorByName(name)
		return local[name] != nil || (err == nil && visible[desc.ParentFile().Path()])
	}
	for name, field := range fields {
		qualify(field.TypeName, name, isType)
		qualify(field.Extendee, name, isType)
		// protodesc can infer the kind, but then ignores the feature message_encoding.
		target := protoreflect.FullName(strings.TrimPrefix(field.GetTypeName(), "."))
		imported, _ := c.registry.FindDescriptorByName(target)
		_, isImported := imported.(protoreflect.MessageDescriptor)
		if _, isLocal := local[target].(*descriptorpb.DescriptorProto); field.Type == nil && (isLocal || isImported) {
			field.Type = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum()
		}
	}
	if c.missing != nil { // Custom rules for options extend the types of the missing file.
		file.Extension = slices.DeleteFunc(file.Extension, func(f *descriptorpb.FieldDescriptorProto) bool {
			extendee := strings.TrimPrefix(f.GetExtendee(), ".")
			return strings.HasPrefix(extendee, "google.protobuf.") || !isType(protoreflect.FullName(extendee))
		})
	}
	desc, err := protodesc.NewFile(file, &c.registry)
	if err != nil {
		return err
	}
	return c.registry.RegisterFile(desc)
}

// qualify replaces a relative type name with the full name of the innermost type that it matches. protodesc would also
// match fields, and so reject "Status Status = 1".
func qualify(name *string, scope protoreflect.FullName, isType func(protoreflect.FullName) bool) {
	for name != nil && !strings.HasPrefix(*name, ".") && scope != "" {
		scope = scope.Parent()
		if full := scope.Append(protoreflect.Name(*name)); isType(full) {
			*name = "." + string(full)
		}
	}
}
