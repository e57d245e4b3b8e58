//go:build !compressall

package dictionary

// compressAll is the initial value of Codec.Always.
const compressAll = false
