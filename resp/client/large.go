package client

import "fmt"

// sendLarge is Send without a copy of the whole request.
func (c *Client) sendLarge(argv []string) error {
	const piece = 256 << 10
	c.buf = fmt.Appendf(c.buf[:0], "*%d\r\n", len(argv))
	for _, word := range argv {
		c.buf = fmt.Appendf(c.buf, "$%d\r\n", len(word))
		for ; len(word) > piece; word = word[piece:] {
			c.buf = append(c.buf, word[:piece]...)
			if err := c.sendBuf(); err != nil {
				return err
			}
			c.buf = c.buf[:0]
		}
		c.buf = append(append(c.buf, word...), "\r\n"...)
	}
	return c.sendBuf()
}
