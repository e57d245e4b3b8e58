package config

import (
	"slices"
	"strings"
)

// list returns a directive whose value is a list of words, which is empty by default.
func list[T any](name, accepts string, f directiveFlags, parse func(string) (T, error), format func(T) string, at func(*Values) *[]T, doc string) *directive {
	words := func(v *Values) []string {
		var all []string
		for _, item := range *at(v) {
			all = append(all, format(item))
		}
		return all
	}
	return &directive{
		name: name, flags: f | multi, accepts: accepts, doc: doc,
		initial: func(v *Values) { *at(v) = nil },
		get:     func(v *Values) string { return strings.Join(words(v), " ") },
		set: func(v *Values, given []string, _ setting) error {
			var items []T
			for word := range strings.FieldsSeq(strings.Join(given, " ")) {
				item, err := parse(word)
				if err != nil {
					return err
				}
				items = append(items, item)
			}
			*at(v) = slices.Clip(items)
			return nil
		},
		lines: func(v *Values) ([]string, bool) {
			if len(*at(v)) == 0 {
				return nil, false
			}
			line := JoinArgs(words(v)...)
			if len(*at(v)) == 1 { // the parser splits a lone argument again
				line = JoinArgs(line)
			}
			return []string{line}, true
		},
	}
}

// userList returns a directive that lists ACL users. They need not exist.
func userList(name string, f directiveFlags, at func(*Values) *[]string, doc string) *directive {
	parse := func(word string) (string, error) { return word, nil }
	format := func(user string) string { return user }
	return list(name, "user ...", f, parse, format, at, doc)
}
