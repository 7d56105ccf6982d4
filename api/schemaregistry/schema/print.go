package schema

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// printer writes the descriptor of a .proto file as its text. The same descriptor always has the
// same text. The stored digests are computed from it, so the layout must not change.
type printer struct {
	strings.Builder
	depth  int
	sorted bool     // write imports by path, and fields and enum values by number
	bare   bool     // write reserved names without quotes
	scopes []string // the parts of the package after the first, which hide top-level names
}

// printFile returns the text of a file.
func printFile(f protoreflect.FileDescriptor) string { return new(printer).file(f) }

// listed returns the elements of a list of descriptors, sorted by key if the printer sorts.
func listed[T any, K cmp.Ordered](p *printer, n int, get func(int) T, key func(T) K) []T {
	all := make([]T, n)
	for i := range all {
		all[i] = get(i)
	}
	if p.sorted {
		slices.SortStableFunc(all, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	}
	return all
}

func (p *printer) fields(all protoreflect.FieldDescriptors) []protoreflect.FieldDescriptor {
	return listed(p, all.Len(), all.Get, protoreflect.FieldDescriptor.Number)
}

func (p *printer) file(f protoreflect.FileDescriptor) string {
	if f.Syntax() == protoreflect.Editions {
		p.bare = true
		edition := protodesc.ToFileDescriptorProto(f).GetEdition()
		p.line("edition = %q;", strings.TrimPrefix(edition.String(), "EDITION_"))
	} else {
		p.line("syntax = %q;", f.Syntax())
	}
	if f.Package() != "" {
		p.scopes = strings.Split(string(f.Package()), ".")[1:]
		p.line("package %s;", f.Package())
	}
	for _, i := range listed(p, f.Imports().Len(), f.Imports().Get, protoreflect.FileImport.Path) {
		public := ""
		if i.IsPublic {
			public = "public "
		}
		p.line("import %s%q;", public, i.Path())
	}
	p.options(f.Options())
	p.enums(f.Enums())
	p.messages(f.Messages())
	p.extensions(f.Extensions())
	p.services(f.Services())
	return p.String()
}

func (p *printer) line(format string, args ...any) {
	for range p.depth {
		p.WriteString("  ")
	}
	fmt.Fprintf(p, format, args...)
	p.WriteByte('\n')
}

// block writes lines in braces.
func (p *printer) block(head string, lines func()) {
	p.line("%s {", head)
	p.depth++
	lines()
	p.depth--
	p.line("}")
}

func (p *printer) options(o protoreflect.ProtoMessage) {
	for _, text := range p.optionsOf(o) {
		p.line("option %s;", text)
	}
}

func (p *printer) messages(all protoreflect.MessageDescriptors) {
	for i := range all.Len() {
		if m := all.Get(i); !isGenerated(m) {
			p.block("message "+string(m.Name()), func() { p.message(m) })
		}
	}
}

// isGroup reports whether a message is declared with the field that has it.
func isGroup(m protoreflect.MessageDescriptor) bool {
	if m.ParentFile().Syntax() != protoreflect.Proto2 {
		return false
	}
	in := m.ParentFile().Extensions()
	fields := func(yield func(protoreflect.FieldDescriptor) bool) {
		if parent, nested := m.Parent().(protoreflect.MessageDescriptor); nested {
			in = parent.Extensions()
			for i := range parent.Fields().Len() {
				if !yield(parent.Fields().Get(i)) {
					return
				}
			}
		}
		for i := range in.Len() {
			if !yield(in.Get(i)) {
				return
			}
		}
	}
	for f := range fields {
		if f.Kind() == protoreflect.GroupKind && f.Message() == m {
			return true
		}
	}
	return false
}

func (p *printer) message(m protoreflect.MessageDescriptor) {
	p.options(m.Options())
	p.reserved(m.ReservedNames(), rangesOf(m.ReservedRanges()))
	if ranges := rangesOf(m.ExtensionRanges()); len(ranges) > 0 {
		p.line("extensions %s;", strings.Join(ranges, ", "))
	}
	written := map[protoreflect.OneofDescriptor]bool{}
	for _, f := range p.fields(m.Fields()) {
		one := f.ContainingOneof()
		switch {
		case one == nil || one.IsSynthetic():
			p.field(f)
		case !written[one]:
			written[one] = true
			p.block("oneof "+string(one.Name()), func() {
				p.options(one.Options())
				for _, member := range p.fields(one.Fields()) {
					p.field(member)
				}
			})
		}
	}
	p.enums(m.Enums())
	p.messages(m.Messages())
	p.extensions(m.Extensions())
}

func (p *printer) field(f protoreflect.FieldDescriptor) {
	options := ""
	if all := p.fieldOptions(f); len(all) > 0 {
		options = " [" + strings.Join(all, ", ") + "]"
	}
	if f.Kind() == protoreflect.GroupKind && f.ParentFile().Syntax() == protoreflect.Proto2 {
		p.block(fmt.Sprintf("%sgroup %s = %d%s", labelOf(f), f.Message().Name(), f.Number(), options), func() { p.message(f.Message()) })
		return
	}
	p.line("%s%s %s = %d%s;", labelOf(f), typeOf(f), f.Name(), f.Number(), options)
}

func labelOf(f protoreflect.FieldDescriptor) string {
	one := f.ContainingOneof()
	switch {
	case f.IsMap() || one != nil && !one.IsSynthetic():
		return ""
	case f.IsList():
		return "repeated "
	case f.HasOptionalKeyword():
		return "optional "
	case f.Cardinality() == protoreflect.Required && f.ParentFile().Syntax() == protoreflect.Proto2:
		return "required "
	}
	return ""
}

func typeOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "map<" + typeOf(f.MapKey()) + ", " + typeOf(f.MapValue()) + ">"
	case f.Message() != nil:
		return "." + string(f.Message().FullName())
	case f.Enum() != nil:
		return "." + string(f.Enum().FullName())
	}
	return f.Kind().String()
}

func (p *printer) fieldOptions(f protoreflect.FieldDescriptor) []string {
	var all []string
	if f.HasDefault() {
		if f.Kind() == protoreflect.EnumKind {
			all = append(all, "default = "+string(f.DefaultEnumValue().Name()))
		} else {
			all = append(all, "default = "+literal(f, f.Default()))
		}
	}
	if name := f.JSONName(); !f.IsExtension() && name != "" && name != jsonName(string(f.Name())) {
		all = append(all, "json_name = "+strconv.Quote(name))
	}
	return append(all, p.optionsOf(f.Options())...)
}

// jsonName is the name in JSON that a field has by itself.
func jsonName(name string) string {
	var out strings.Builder
	upper := false
	for _, c := range []byte(name) {
		switch {
		case c == '_':
			upper = true
			continue
		case upper && c >= 'a' && c <= 'z':
			c -= 'a' - 'A'
		}
		upper = false
		out.WriteByte(c)
	}
	return out.String()
}

func (p *printer) enums(all protoreflect.EnumDescriptors) {
	for i := range all.Len() {
		e := all.Get(i)
		p.block("enum "+string(e.Name()), func() {
			p.options(e.Options())
			p.reserved(e.ReservedNames(), enumRangesOf(e.ReservedRanges()))
			for _, v := range listed(p, e.Values().Len(), e.Values().Get, enumOrder) {
				options := ""
				if all := p.optionsOf(v.Options()); len(all) > 0 {
					options = " [" + strings.Join(all, ", ") + "]"
				}
				p.line("%s = %d%s;", v.Name(), v.Number(), options)
			}
		})
	}
}

// enumOrder sorts the values of an enum by number. The first one stays first: it is the default.
func enumOrder(v protoreflect.EnumValueDescriptor) int64 {
	if v.Index() == 0 {
		return math.MinInt64
	}
	return int64(v.Number())
}

func (p *printer) reserved(names protoreflect.Names, ranges []string) {
	if len(ranges) > 0 {
		p.line("reserved %s;", strings.Join(ranges, ", "))
	}
	for i := range names.Len() {
		if p.bare {
			p.line("reserved %s;", names.Get(i))
		} else {
			p.line("reserved %q;", names.Get(i))
		}
	}
}

func rangesOf(r protoreflect.FieldRanges) (all []string) {
	for i := range r.Len() {
		all = append(all, rangeText(int64(r.Get(i)[0]), int64(r.Get(i)[1])-1, 1<<29-1)) // the end is exclusive
	}
	return all
}

func enumRangesOf(r protoreflect.EnumRanges) (all []string) {
	for i := range r.Len() {
		all = append(all, rangeText(int64(r.Get(i)[0]), int64(r.Get(i)[1]), 1<<31-1))
	}
	return all
}

func rangeText(from, to, most int64) string {
	switch to {
	case from:
		return strconv.FormatInt(from, 10)
	case most:
		return strconv.FormatInt(from, 10) + " to max"
	}
	return strconv.FormatInt(from, 10) + " to " + strconv.FormatInt(to, 10)
}

func (p *printer) extensions(all protoreflect.ExtensionDescriptors) {
	for i := range all.Len() {
		x := all.Get(i)
		p.block("extend ."+string(x.ContainingMessage().FullName()), func() { p.field(x) })
	}
}

func (p *printer) services(all protoreflect.ServiceDescriptors) {
	for i := range all.Len() {
		s := all.Get(i)
		p.block("service "+string(s.Name()), func() {
			p.options(s.Options())
			for j := range s.Methods().Len() {
				m := s.Methods().Get(j)
				p.block(fmt.Sprintf("rpc %s(%s.%s) returns (%s.%s)", m.Name(), streams(m.IsStreamingClient()), m.Input().FullName(),
					streams(m.IsStreamingServer()), m.Output().FullName()), func() { p.options(m.Options()) })
			}
		})
	}
}

func streams(yes bool) string {
	if yes {
		return "stream "
	}
	return ""
}
