// Package wire builds and parses Protocol Buffers messages by field number. Generated types would collide in the global
// registry with those of a program that compiles the same schemas, and do not guarantee the canonical encoding of trees.
package wire

import "google.golang.org/protobuf/encoding/protowire"

// Number identifies a field. Package pb has the values.
type Number = protowire.Number

// Message is an encoded message. Its methods append a field.
type Message []byte

// Bytes appends bytes or a nested message, even if empty.
func (m Message) Bytes(number protowire.Number, value []byte) Message {
	return protowire.AppendBytes(protowire.AppendTag(m, number, protowire.BytesType), value)
}

// Text appends a string unless it is empty.
func (m Message) Text(number protowire.Number, value string) Message {
	if value == "" {
		return m
	}
	return m.Bytes(number, []byte(value))
}

// OptionalInt appends an integer, even if zero.
func (m Message) OptionalInt(number protowire.Number, value int64) Message {
	return protowire.AppendVarint(protowire.AppendTag(m, number, protowire.VarintType), uint64(value))
}

// IntIfSet appends an integer unless it is nil.
func (m Message) IntIfSet(number protowire.Number, value *int) Message {
	if value == nil {
		return m
	}
	return m.OptionalInt(number, int64(*value))
}

// Int appends an integer unless it is zero.
func (m Message) Int(number protowire.Number, value int64) Message {
	if value == 0 {
		return m
	}
	return m.OptionalInt(number, value)
}

// Bool appends a boolean unless it is false.
func (m Message) Bool(number protowire.Number, value bool) Message {
	return m.Int(number, int64(protowire.EncodeBool(value)))
}

type field struct {
	number  protowire.Number
	integer uint64
	bytes   []byte
}

// Fields is a parsed message, which shares memory with its encoding. Absent fields read as zero values.
type Fields []field

// Parse splits a message into its fields.
func Parse(message []byte) (Fields, error) {
	var fields Fields
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil, protowire.ParseError(size)
		}
		_, _, tagSize := protowire.ConsumeTag(message)
		next := field{number: number}
		switch kind {
		case protowire.VarintType:
			next.integer, _ = protowire.ConsumeVarint(message[tagSize:])
		case protowire.BytesType:
			next.bytes, _ = protowire.ConsumeBytes(message[tagSize:size:size])
		}
		fields, message = append(fields, next), message[size:]
	}
	return fields, nil
}

func (f Fields) last(number protowire.Number) (found field) {
	for _, field := range f {
		if field.number == number {
			found = field
		}
	}
	return found
}

func (f Fields) Has(number protowire.Number) bool     { return f.last(number).number != 0 }
func (f Fields) Int(number protowire.Number) int64    { return int64(f.last(number).integer) }
func (f Fields) Bytes(number protowire.Number) []byte { return f.last(number).bytes }
func (f Fields) Text(number protowire.Number) string  { return string(f.Bytes(number)) }

// Message returns a nested message. A malformed one has no fields.
func (f Fields) Message(number protowire.Number) Fields {
	nested, _ := Parse(f.Bytes(number))
	return nested
}

// Messages is like Message, for a repeated field.
func (f Fields) Messages(number protowire.Number) (all []Fields) {
	for i := range f {
		if f[i].number == number {
			all = append(all, f[i:i+1].Message(number))
		}
	}
	return all
}

// Texts returns the values of a repeated string.
func (f Fields) Texts(number protowire.Number) (all []string) {
	for _, each := range f {
		if each.number == number {
			all = append(all, string(each.bytes))
		}
	}
	return all
}
