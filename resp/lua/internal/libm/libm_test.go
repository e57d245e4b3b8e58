package libm_test

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/lua/internal/libm"
)

func TestPowersOfTen(t *testing.T) {
	for n := -307; n <= 307; n++ {
		want, err := strconv.ParseFloat(fmt.Sprint("1e", n), 64)
		require.NoError(t, err)
		require.Equal(t, want, libm.Pow(10, float64(n)), n)
		require.Equal(t, float64(n), libm.Log10(want), n)
	}
}

func precise(x float64) *big.Float { return big.NewFloat(x).SetPrec(300) }

func preciseExp(x *big.Float) *big.Float {
	const halvings = 20
	small, total, term := new(big.Float).SetMantExp(x, -halvings), precise(1), precise(1)
	for n := range 25 {
		total.Add(total, term.Quo(term.Mul(term, small), precise(float64(n+1))))
	}
	for range halvings {
		total.Mul(total, total)
	}
	return total
}

func preciseLog(x float64) *big.Float {
	y := precise(math.Log(x))
	for range 2 { // Newton's method
		step := precise(x)
		y.Add(y, step.Sub(step.Quo(step, preciseExp(y)), precise(1)))
	}
	return y
}

func TestResultsAreCorrectlyRounded(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	check := func(name string, want *big.Float, got float64) {
		rounded, _ := want.Float64()
		require.Equal(t, rounded, got, name)
	}
	ln10 := preciseLog(10)
	for range 500 {
		x, y := math.Exp2(r.NormFloat64()*math.Exp2(4-20*r.Float64())), 6*r.Float64()-3
		name, ln := fmt.Sprint(x, y), preciseLog(x)
		check("log "+name, ln, libm.Log(x))
		check("log10 "+name, new(big.Float).Quo(ln, ln10), libm.Log10(x))
		check("exp "+name, preciseExp(precise(200*y)), libm.Exp(200*y))
		check("pow "+name, preciseExp(new(big.Float).Mul(ln, precise(y))), libm.Pow(x, y))
	}
}

func TestSpecialArguments(t *testing.T) {
	values := []float64{0, math.Copysign(0, -1), 1, -1, 2, -2, 3, -3, 0.5, -0.5, 107, 1e300, -1e300, math.Inf(1), math.Inf(-1), math.NaN()}
	same := func(want, got float64, args ...float64) {
		require.Equal(t, fmt.Sprintf("%.12g", want), fmt.Sprintf("%.12g", got), args)
	}
	for _, x := range values {
		same(math.Log(x), libm.Log(x), x)
		same(math.Log10(x), libm.Log10(x), x)
		same(math.Exp(x), libm.Exp(x), x)
		for _, y := range values {
			same(math.Pow(x, y), libm.Pow(x, y), x, y)
		}
	}
}
