package clients

import "testing"

func TestSameApplication(t *testing.T) {
	for _, same := range [][2]string{
		{"invoice-mailer", "InvoiceMailer"}, {"/shop/invoice-mailer", "invoice-mailer-consumer-3"}, {"https://shop.example.com/invoice-mailer", "invoice_mailer"},
		{"urn:shop:invoice-mailer", "User:invoice-mailer"}, {"invoice-mailer", "User:CN=invoice-mailer,OU=Billing,O=Shop"}, {"s3-archive", "connect-s3-archive"},
		{"invoice-mailer", "consumer-invoice-mailer-17"}, {"invoice-mailer", "invoice-mailer-550e8400-e29b-41d4-a716-446655440000-StreamThread-1-consumer"},
		{"rechnungs-versand", "Rechnungs.Versand"}, {"\u8bf7\u6c42\u670d\u52a1", "\u8bf7\u6c42\u670d\u52a1-1"},
	} {
		if !SameApplication(same[0], same[1]) || !SameApplication(same[1], same[0]) {
			t.Errorf("%q and %q: %q, %q", same[0], same[1], Applications(same[0]), Applications(same[1]))
		}
	}
	for _, other := range [][2]string{
		{"", ""}, {"invoice-mailer", "invoice-reader"}, {"producer-17", "producer-18"}, {"consumer-1", "consumer-1"}, {"unknown_service:java", "unknown_service:java"}, {"app", "app"},
		{"User:ANONYMOUS", "User:anonymous"}, {"https://example.com/a", "https://example.com/b"}, {"User:CN=a1,O=Shop", "User:CN=b2,O=Shop"}, {"localhost:9092", "localhost"}, {"1234567", "1234567"},
	} {
		if SameApplication(other[0], other[1]) {
			t.Errorf("%q and %q are one application: %q", other[0], other[1], Applications(other[0]))
		}
	}
}
