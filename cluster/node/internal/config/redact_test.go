package config

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestQuotedLinesHidePasswords(t *testing.T) {
	for line, want := range map[string]string{
		`requirepass two words`:        `requirepass ***`,
		`MasterAuth "unclosed`:         `MasterAuth ***`,
		`cluster-bus-secret=x`:         `cluster-bus-secret=***`,
		`sentinel auth-pass unknown x`: `sentinel auth-pass ***`,
		`user "a" "on" ">x" bogus >y`:  `user "a" "on" ">***`,
		`user a on nopass bogus`:       `user a on nopass bogus`,
		`cluster-bus-auth bogus`:       `cluster-bus-auth bogus`,
	} {
		assert.Contains(t, lineAt(0, line), "'"+want+"'")
	}
}
