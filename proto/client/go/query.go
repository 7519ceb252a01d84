// SPDX-License-Identifier: Apache-2.0

package shoal

// This file turns the options of a query into its JSON text. It refuses only what JSON would lose or
// alter. The node checks all other rules.

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

const (
	queryBytesMax, queryCursorBytesMax = 16384, 2048

	ofQuery optionSet = 1<<optWhere | 1<<optOrderBy | 1<<optAtLeast | 1<<optAbove | 1<<optAtMost |
		1<<optBelow | 1<<optStartsWith
)

type missing struct{}

// Missing is the value with which [Where] asks for a field that is null or missing.
var Missing missing

// Where makes a scan a query of a secondary index (see [Client.DeclareIndex]). It then finds the JSON
// values whose field equals value, or has it as an element if the index marks the field as an array.
// Give it once for each field, in any order.
//
// The value is a string, a number, a bool or a pointer to one, and counts as encoding/json writes it.
// Types never convert, so 5 does not find "5". Nil is refused, so that an unset variable cannot find
// the wrong documents; use [Missing] to ask for null. Maps, slices and structs are refused too, so
// convert a time.Time to the number or string that your documents have.
func Where(field string, value any) Option {
	name := scalarOption(optWhere, field)
	if _, isMissing := value.(missing); isMissing || name.fault != "" {
		return Option{id: optWhere, text: string(name.bytes), fault: name.fault} // It has no bytes.
	}
	option := scalarOption(optWhere, value)
	option.text = string(name.bytes)
	return option
}

// OrderBy makes a scan a query that returns its results in the order of this field, which must follow
// those of [Where] in the index. Null or missing comes first, then false, true, numbers and strings.
func OrderBy(field string) Option { return scalarOption(optOrderBy, field) }

// AtLeast limits the field of [OrderBy] to bound and what is higher. A bound is a number, or a string of
// at most 63 bytes, and leaves out the values of other types.
func AtLeast(bound any) Option { return scalarOption(optAtLeast, bound) }

// Above is [AtLeast] without the bound itself.
func Above(bound any) Option { return scalarOption(optAbove, bound) }

// AtMost limits the field of [OrderBy] to bound and what is lower. The bound is as for [AtLeast].
func AtMost(bound any) Option { return scalarOption(optAtMost, bound) }

// Below is [AtMost] without the bound itself.
func Below(bound any) Option { return scalarOption(optBelow, bound) }

// StartsWith limits the field of [OrderBy] to the strings that begin with prefix.
func StartsWith(prefix string) Option { return scalarOption(optStartsWith, prefix) }

// Cursor continues a query behind the result at which [Iterator.Cursor] has returned this text. An
// empty one asks for the first page. The query must have the same bucket, [Where] and [OrderBy] as
// before. Otherwise it fails with [ErrBadRequest], and the "reason" in Error.Details is "bad_cursor".
func Cursor(cursor string) Option { return Option{id: optCursor, text: cursor} }

// scalarOption returns an option with the value's JSON text in bytes, or with a fault.
func scalarOption(id option, value any) Option {
	if fault := scalarFault(reflect.Indirect(reflect.ValueOf(value))); fault != "" {
		return Option{id: id, fault: fault}
	}
	text, err := json.Marshal(value)
	if err != nil {
		return Option{id: id, fault: "has a value that JSON cannot carry: " + err.Error()}
	}
	// encoding/json writes such a float as digits, which nodes refuse as an integer of more than 64 bits.
	if v := reflect.Indirect(reflect.ValueOf(value)); v.CanFloat() && (v.Float() >= 1<<64 || v.Float() <= -1<<63) &&
		strings.Trim(string(text), "-0123456789") == "" {
		text = append(text, ".0"...)
	}
	return Option{id: id, bytes: text}
}

func scalarFault(v reflect.Value) string {
	switch kind := v.Kind(); {
	case kind == reflect.Invalid:
		return "has a value that is nil; leave the option out, or ask for null or missing with " +
			"Where(field, shoal.Missing)"
	case kind == reflect.String && !utf8.ValidString(v.String()):
		return "has a string that is not valid UTF-8, which JSON cannot carry"
	case v.Type() == reflect.TypeOf(json.Number("")) && v.Len() == 0: // encoding/json would write 0.
		return "has a json.Number that is empty"
	case kind == reflect.String || kind == reflect.Bool || v.CanInt() || v.CanUint() || v.CanFloat():
		return ""
	}
	return fmt.Sprintf("has a value of the type %s; a query compares only strings, numbers and bools", v.Type())
}

// putQuery makes a scan a query if the call has given any of a query's options.
func (r *request) putQuery(given []Option) *Error {
	o := &r.options
	if r.given&ofQuery == 0 {
		if o.has(optCursor) {
			return badRequest("Cursor continues a query, so it needs the same Where or OrderBy as before; " +
				"a scan of keys continues with After or Before")
		}
		return nil
	}
	if r.given&(1<<optPrefix|1<<optAfter|1<<optBefore) != 0 {
		return badRequest("a query takes no Prefix, After or Before, because those mean keys; limit the field " +
			"of OrderBy with StartsWith, AtLeast, Above, AtMost or Below, and continue with Cursor")
	}
	if len(o.cursor) > queryCursorBytesMax {
		return badCursor("Cursor has %d bytes, which is more than any cursor", len(o.cursor))
	}
	if o.query = queryText(given); len(o.query) > queryBytesMax {
		return badRequest("the query has %d bytes as JSON; it may have %d", len(o.query), queryBytesMax)
	}
	o.set = o.set&^ofQuery | 1<<optQuery
	return nil
}

// queryText keeps an option that is repeated, so that the node refuses it.
func queryText(given []Option) string {
	var members, equal, absent []string
	for i := range given {
		switch each := &given[i]; {
		case each.id == optWhere && each.bytes == nil:
			absent = append(absent, each.text)
		case each.id == optWhere:
			equal = append(equal, each.text+":"+string(each.bytes))
		case ofQuery&(1<<each.id) != 0:
			members = append(members, `"`+optionNames[each.id].wire+`":`+string(each.bytes))
		}
	}
	if equal != nil {
		members = append(members, `"where":{`+strings.Join(equal, ",")+"}")
	}
	if absent != nil {
		members = append(members, `"missing":[`+strings.Join(absent, ",")+"]")
	}
	return "{" + strings.Join(members, ",") + "}"
}
