package clustermode

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestBusListensOnTheFamilyOfEachAddress(t *testing.T) {
	for word, want := range map[string]string{
		"0.0.0.0": "tcp4 0.0.0.0", "*": "tcp4 0.0.0.0", "127.0.0.1": "tcp4 127.0.0.1",
		"::": "tcp6 ::", "::*": "tcp6 ::", "::1": "tcp6 ::1",
		"localhost": "tcp localhost",
	} {
		network, host := listenAddress(word)
		assert.Equal(t, want, network+" "+host, word)
	}
}
