package logline

import (
	"strings"
	"testing"
	"time"
)

// The first cases are all 14 December 2026, 08:05:06 UTC, as printed by log layouts and by date(1) in several languages
// and zones.
func TestDates(t *testing.T) {
	want := time.Date(2026, 12, 14, 8, 5, 6, 0, time.UTC)
	for _, s := range []string{
		"Mon Dec 14 08:05:06 UTC 2026", "Mon Dec 14 09:05:06 CET 2026", "Mon Dec 14 03:05:06 EST 2026", "Mon Dec 14 11:05:06 +03 2026", "Mon Dec 14 13:35:06 IST 2026",
		"Mo 14. Dez 09:05:06 CET 2026", "Mon Dec 14 09:05:06 AM CET 2026", "Mon Dec 14 07:05:06 PM AEDT 2026", "Mon 14 Dec 2026 08:05:06 AM UTC", "lun. 14 déc. 2026 09:05:06 CET",
		"lun. 14 d\xe9c. 2026 09:05:06 CET", "Mon 14 Dec 08:05:06 GMT 2026", "Mon, 14 Dec 2026 09:05:06 +0100", "Mon, 14 Dec 2026 08:05:06 GMT", "Montag, 14. Dezember 2026 08:05:06",
		"Monday, December 14, 2026 8:05:06 AM", "2026-12-14T09:05:06+01:00", "2026-12-14 09:05:06+01:00", "2026-12-14 09:05:06 CET", "2026-12-14T09:05:06,000000000+01:00", "1797235506", "1797235506.000000",
		"1797235506000", "20261214 080506", "2026-12-14_08-05-06", "20261214080506", "14.12.2026 08:05:06", "12/14/2026 08:05:06", "12/14/26 08:05:06", "2026/12/14 08:05:06", "=== Mon Dec 14 08:05:06 UTC 2026 ===", "# 2026-12-14 08:05:06",
		"[2026-12-14 08:05:06,000] INFO x", "2026-12-14T08:05:06.000Z INFO x", "2026-12-14T09:05:06,000+01 INFO x", "2026-12-14 09:05:06.000 +0100 [main] x", "2026-12-14 08:05:06,000 - INFO x", "[1797235506000] INFO x",
		"INFO  [2026-12-14 08:05:06,000] x", "INFO 2026-12-14 08:05:06,000 x", "14 Dec 2026 08:05:06,000 INFO x", "20261214080506000 INFO x", "2026-12-14T09:05:06.000+0100: 11662.232: [Full GC",
	} {
		at, rest, _, ok := Time([]byte(s))
		if !ok || !at.Equal(want) {
			t.Errorf("%q: %s, %v", s, at, ok)
		}
		if strings.HasSuffix(s, "x") != strings.HasSuffix(string(rest), "x") || !strings.HasSuffix(s, string(rest)) {
			t.Errorf("%q leaves %q", s, rest)
		}
	}
	for s, want := range map[string]time.Time{
		"2026-12-14": time.Date(2026, 12, 14, 0, 0, 0, 0, time.UTC), "2026-12-14T09+01:00": time.Date(2026, 12, 14, 8, 0, 0, 0, time.UTC), "2026-12-14T09:05+01:00": time.Date(2026, 12, 14, 8, 5, 0, 0, time.UTC),
		"2026-12-14T03-05:00": time.Date(2026, 12, 14, 8, 0, 0, 0, time.UTC), "2026-12-14T03:05-05:00": time.Date(2026, 12, 14, 8, 5, 0, 0, time.UTC),
		"Mon Dec 14 12:05:06 AM UTC 2026": time.Date(2026, 12, 14, 0, 5, 6, 0, time.UTC), "Mon Dec 14 12:05:06 PM UTC 2026": time.Date(2026, 12, 14, 12, 5, 6, 0, time.UTC), "Sa 14. Mär 04:05:06 EDT 2026": time.Date(2026, 3, 14, 8, 5, 6, 0, time.UTC),
		"Di 1. Jul 08:05:06 CEST 2025": time.Date(2025, 7, 1, 6, 5, 6, 0, time.UTC), "2026-12-14 08:05:06,123": time.Date(2026, 12, 14, 8, 5, 6, 123e6, time.UTC),
	} {
		if at, _, _, ok := Time([]byte(s)); !ok || !at.Equal(want) {
			t.Errorf("%q: %s, %v", s, at, ok)
		}
	}
	for _, s := range []string{
		"", "4711:", "01/02/2026 08:00:00", "2026-13-14 08:00:00", "1797235506 objects", "   1:   100   4800  [B", "2026-12-14 orders", "java.lang.OutOfMemoryError: Java heap space", "08:00:00,123 INFO x",
		"Dec 14 08:00:00 host", "\tat x", "node.id = 1", "Total 15 580", "Monday", "March 2026", "12345678", "INFO", "Error 2026",
	} {
		if at, _, _, ok := Time([]byte(s)); ok {
			t.Errorf("%q was taken for %s", s, at)
		}
	}
}

// Each case is a date in 2026 as printed in one locale, mostly by GNU date, with the expected month, day and hour.
func TestDatesOfAllLocales(t *testing.T) {
	for _, c := range []struct{ locale, printed, want string }{
		{"en_US", "Wed Jan 21 08:05:06 AM UTC 2026", "01-21 08"}, {"en_CA", "Fri 27 Feb 2026 10:05:06 PM UTC", "02-27 22"}, {"en_GB", "Sun  5 Apr 12:05:06 UTC 2026", "04-05 12"},
		{"en_HK", "Tuesday, May 12, 2026 PM09:05:06 UTC", "05-12 21"}, {"en_IN", "Saturday 25 July 2026 08:05:06 PM UTC", "07-25 20"}, {"de_DE", "Mo 31. Aug 10:05:06 UTC 2026", "08-31 10"},
		{"de_AT", "Di 06 Jän 2026 20:05:06 UTC", "01-06 20"}, {"fr_FR", "mar. 03 mars 2026 21:05:06 UTC", "03-03 21"}, {"fr_CA", "lun 20 jui 2026 08:05:06 UTC", "07-20 08"},
		{"es_ES", "mar 03 mar 2026 21:05:06 UTC", "03-03 21"}, {"it_IT", "mar 3 mar 2026, 21:05:06, UTC", "03-03 21"}, {"pt_PT", "sáb 05 set 2026 22:05:06 UTC", "09-05 22"},
		{"nl_NL", "wo 18 nov 2026 21:05:06 UTC", "11-18 21"}, {"da_DK", "lør 31 jan 08:05:06 UTC 2026", "01-31 08"}, {"sv_SE", "mån  9 mar 2026 22:05:06 UTC", "03-09 22"},
		{"nb_NO", "ma. 07. des. 08:05:06 +0000 2026", "12-07 08"}, {"nn_NO", "fr. 22. mai 21:05:06 +0000 2026", "05-22 21"}, {"fi_FI", "su 28.6.2026 11.05.06 +0000", "06-28 11"},
		{"is_IS", "þri  4.ágú 2026, 20:05:06 UTC", "08-04 20"}, {"et_EE", "N 10 sept  2026 10:05:06 UTC", "09-10 10"}, {"lv_LV", "svētdiena, 2026. gada 18. oktobris, 00:05:06 UTC", "10-18 00"},
		{"lt_LT", "2026 m. lapkričio 23 d. 09:05:06 UTC", "11-23 09"}, {"pl_PL", "pią, 3 lip 2026, 23:05:06 UTC", "07-03 23"}, {"cs_CZ", "St\u00a028.\u00a0října\u00a02026,\u00a008:05:06\u00a0UTC", "10-28 08"},
		{"sk_SK", "So\u00a014.\u00a0marec\u00a02026,\u00a010:05:06\u00a0UTC", "03-14 10"}, {"hu_HU", "2026. ápr. 21., kedd, 00:05:06 UTC", "04-21 00"}, {"ro_RO", "miercuri 27 mai 2026, 09:05:06 +0000", "05-27 09"},
		{"bg_BG", " 3.07.2026 (пт) 23:05:06 UTC", "07-03 23"}, {"mk_MK", "нед, 09 авг 08:05:06 UTC 2026", "08-09 08"}, {"sr_RS", "уто, 15. сеп 2026.  22:05:06 UTC", "09-15 22"},
		{"sr_RS@latin", "čet, 22. okt 2026.  12:05:06 UTC", "10-22 12"}, {"hr_HR", "pet,  3.07.2026.  23:05:06 UTC", "07-03 23"}, {"sl_SI", "ned 04 jan 2026 23:05:06 UTC", "01-04 23"},
		{"bs_BA", "Uto 10 Feb 2026 08:05:06 UTC", "02-10 08"}, {"uk_UA", "четвер, 19 березня 2026 22:05:06 +0000", "03-19 22"}, {"ru_RU", "Сб 25 апр 2026 12:05:06 UTC", "04-25 12"},
		{"be_BY", "Пан 01 чэр 2026 21:05:06 UTC", "06-01 21"}, {"el_GR", "Τετ 08 Ιουλ 2026 11:05:06 πμ UTC", "07-08 11"}, {"tr_TR", "Cum 14 Ağu 2026 20:05:06 UTC", "08-14 20"},
		{"he_IL", "UTC 10:05:06 2026 ספט 20 א'", "09-20 10"}, {"ja_JP", "2026年 10月 28日 水曜日 00:05:06 UTC", "10-28 00"}, {"ko_KR", "2026. 12. 03. (목) 09:05:06 UTC", "12-03 09"},
		{"zh_CN", "2026年 01月 09日 星期五 11:05:06 UTC", "01-09 11"}, {"zh_TW", "西元2026年02月15日 (週日) 20時05分06秒 UTC", "02-15 20"}, {"zh_HK", "2026年03月24日 星期二 10:05:06 UTC", "03-24 10"},
		{"zh_SG", "2026年05月01日 00时05分06秒 UTC", "05-01 00"}, {"vi_VN", "Thứ bảy, 06 Tháng 6 năm 2026 09:05:06 UTC", "06-06 09"}, {"ca_ES", "divendres, 25 de setembre de 2026, 22:05:06 UTC", "09-25 22"},
		{"gl_ES", "Dom 01 Nov 2026 12:05:06 UTC", "11-01 12"}, {"sq_AL", "Mër 14 Jan 2026 11:05:06.MD UTC", "01-14 23"}, {"af_ZA", "Vr 20 Feb 2026 08:05:06 UTC", "02-20 08"},
		{"sv_FI", "sön 29.3.2026 22.05.06 +0000", "03-29 22"}, {"lb_LU", "Dë 5. Mee 12:05:06 UTC 2026", "05-05 12"},
		{"macOS, fr_FR", "Mar 16 jui 2026 08:05:06 CEST", "06-16 06"}, {"Shanghai", "2026年 01月 09日 星期五 08:05:06 CST", "01-09 00"},
		{"Windows, de-DE", "Sonntag, 20. Dezember 2026 20:05:06", "12-20 20"}, {"Windows, es-ES", "domingo, 20 de diciembre de 2026 20:05:06", "12-20 20"}, {"Windows, ru-RU", "20 декабря 2026 г. 20:05:06", "12-20 20"},
		{"Windows, en-US", "Sunday, December 20, 2026 8:05:06 PM", "12-20 20"}, {"Windows, ko-KR", "2026년 12월 20일 일요일 오후 8:05:06", "12-20 20"}, {"cmd, de-DE", "20.12.2026 20:05:06,12", "12-20 20"}, {"cmd, en-US", "Sun 12/20/2026 20:05:06.12", "12-20 20"},
	} {
		lines := readAll(t, c.printed)
		if len(lines) != 1 || !lines[0].Date || lines[0].At.Format("01-02 15") != c.want || lines[0].At.Year() != 2026 || lines[0].At.Minute() != 5 {
			t.Errorf("%s: %q is %+v, want %s", c.locale, c.printed, lines, c.want)
		}
	}
	for _, s := range []string{
		"Kam 01 Jan 2026 08:05:06  UTC", // Indonesian prints no AM or PM, so this is 08:05 or 20:05
		"26-12-31 12:05:06 UTC",         // Basque puts the year first, but this could also be 26 December 2031
		"14 jui 2026 08:05:06", "05/03/2026 10:00:00", "05-03-2026 10:00:00",
	} {
		if lines := readAll(t, s); len(lines) != 1 || !lines[0].Unclear || !lines[0].At.IsZero() {
			t.Errorf("%q is %+v", s, lines)
		}
	}
}

// AM and PM may come before or after the time.
func TestClocksOfTwelveHours(t *testing.T) {
	for _, s := range []string{
		"12/20/2026 02:15:03 PM INFO x", "2026-12-20 02:15:03,000 PM INFO x", "2026-12-20 02:15:03 p.m. x", "2026-12-20 02:15:03PM x", "2026/12/20 下午 02:15:03 x", "12/20/2026, 2:15:03.000 PM x", "2026-12-20 14:15:03 PM x",
		"20/12/2026 2:15:03 p. m. x", "20/12/2026 2:15:03 μμ x", "2026-12-20 14:15:03 pm-worker x", "2026-12-20 14:15:03 AMQP x", "20/Dec/2026:14:15:03 +0000 x", "Dec 20, 2026 2:15:03\u202fPM x",
	} {
		lines := readAll(t, s)
		if want := time.Date(2026, 12, 20, 14, 15, 3, 0, time.UTC); len(lines) != 1 || !lines[0].At.Equal(want) || lines[0].Date {
			t.Errorf("%q is %+v", s, lines)
		}
	}
}

// One unambiguous date determines the order of day and month for the dates after it.
func TestOrderOfDates(t *testing.T) {
	lines := readAll(t, "05/03/2026 10:00:00 x\n13/03/2026 10:00:00 x\n05/04/2026 10:00:00 x\n05.03.2026 10:00:00 x\n")
	for i, want := range []string{"0001-01-01", "2026-03-13", "2026-04-05", "2026-03-05"} {
		if got := lines[i].At.Format(time.DateOnly); got != want || lines[i].Unclear != (i == 0) {
			t.Errorf("%q: %s, want %s", lines[i].Text, got, want)
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add([]byte("kafka-1  | 2026-12-14T08:00:00.1Z {\"log\":\"Mon Dec 14 08:05:06 AM CET 2026\\n\"}"))
	f.Add([]byte("{\n\"message\":\"x\"\n},\nserver.log:12:[0.5s][gc] GC(1) x\nDec 14 08:00:00 h a[1]: x"))
	f.Add([]byte("1797235506.5 12/14/26 08:00 PM\n2026-12-14T08+01"))
	f.Fuzz(func(t *testing.T, text []byte) {
		size := 0
		for _, l := range readAll(t, string(text)) {
			size += len(l.Text) + 1
		}
		if size > 64*(len(text)+1) {
			t.Errorf("%d bytes became %d", len(text), size)
		}
	})
}
