// Package expr gives search indexes access to the expression evaluator of vector sets, which is internal to resp/command.
package expr

import "github.com/sextantdb/sextant/resp/command/internal/vectorset/filter"

// The types through which search compiles and evaluates expressions.
type (
	Expression = filter.Expression
	Function   = filter.Function
	Value      = filter.Value
)

// Number returns a numeric value.
func Number(f float64) Value { return filter.Number(f) }

// Text returns a string value, which aliases s.
func Text(s []byte) Value { return filter.Text(s) }

// List returns a list value, which aliases items.
func List(items []Value) Value { return filter.List(items) }
