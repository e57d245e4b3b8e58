//go:build compressall

package dictionary

const compressAll = true
