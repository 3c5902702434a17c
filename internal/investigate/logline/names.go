package logline

import (
	"maps"
	"strings"
	"sync"
	"unicode/utf8"

	"ottla/internal/base/userfile"
)

// nameRows has a row for each month, and then for each weekday starting with Sunday. A row lists the names in the
// languages of Europe, East Asia and Indonesia, taken from the locales of the GNU C library. Abbreviations are omitted
// if matching by prefix gives the same result.
var nameRows = [monthsOfYear + daysOfWeek]string{
	"enero gener gennaio ianuarie jaanuar janar janeiro januarie january január janvier janvāris janúar jänner leden ledna ocak sausio sausis siječanj siječnja styczeń stycznia tammikuu urtarrila xaneiro ιανουάριος ιανουαρίου студзень студзеня січень січня январь января януари јануари ינואר",
	"febbraio febreiro febrero februarie february február februāris febrúar fevereiro février helmikuu lutego luty otsaila shkurt vas vasario vasaris veebruar veljača veljače února şubat φεβρουάριος φεβρουαρίου лютага лютий лютого люты фебруар февраль февраля февруари פברואר",
	"březen března kovas kovo maaliskuu maart mac mar marca march marec maret mars mart martie marts martxoa marzec marzo março mrt március mäerz märts märz ožujak ožujka μάρτιος μαρτίου березень березня марта сакавіка מרץ",
	"abril abrëll apirila aprile aprilie aprill apríl aprīlis avril balandis balandžio duben dubna huhtikuu kwiecień kwietnia nisan prill travanj travnja április απρίλιος απριλίου апрель апреля април квітень квітня красавіка אפריל",
	"gegužės květen května maggio maiatza maig maijs maio maja mayo mayıs maí mee mei május svibanj svibnja toukokuu μάιος μαΐου май мая мај травень травня מאי",
	"birželio birželis czerwca czerwiec ekaina giugno haziran iunie juin june junho junie junij junio juny juuni június júní jūnijs kesäkuu lipanj lipnja qershor xuño čen červen června ιουνίου ιούνιος июнь июня червень червня чэрвень чэрвеня юни јуни יוני",
	"heinäkuu iulie juillet julai julho julie julij juliol july juuli július júlí jūlijs korrik liepa liepos lipca lipiec luglio srpanj srpnja temmuz uztaila xullo čec července červenec ιουλίου ιούλιος июль июля липень липня ліпень ліпеня юли јули יולי",
	"abuztua ag agosto agustus août augusti augusts augustus augusztus avgust ağustos elokuu gsh gusht kol kolovoza ogos rugpjūtis rugpjūčio sierpień sierpnia srpen srpna ágúst αυγούστου αύγουστος августа жнівень жніўня сер серпень серпня אוגוסט",
	"eylül iraila rugsėjis rugsėjo rujan rujna septembar september septembre septembrie septembris septiembre setembre setembro settembre shtator syyskuu szeptember wrzesień września září σεπτέμβριος σεπτεμβρίου верасень верасня вересень вересня сентябрь сентября септембар септември ספטמבר",
	"ekim listopada lokakuu october octobre octombrie octubre oktobar oktober oktobris oktoober október ottobre outubro października spalio spalis tetor urria říjen října οκτωβρίου οκτώβριος жовтень жовтня кастрычніка октобар октомври октябрь октября אוקטובר",
	"azaroa kasım lapkritis lapkričio listopada listopadu marraskuu noiembrie novembar november novembre novembris novembro noviembre nëntor nóvember studeni studenoga νοέμβριος νοεμβρίου листопада лістапада новембар ноември ноябрь ноября נובמבר",
	"abendua aralık decembar december decembrie decembris decembro desember desembre detsember dezember dezembro dhjetor dicembre diciembre dis disember décembre grudnia grudzień gruodis gruodžio joulukuu prosinac prosinca prosince prosinec δεκέμβριος δεκεμβρίου грудень грудня декабрь декабря декември децембар снежань снежня דצמבר",
	"ahad ahd chủ cn dg die diel dim dimanche diumenge domenica domingo duminică igandea minggu ne nedelja nedeľa nedjelja neděle nhật niedziela paz pazar pühapäev sekmadienis sk sondag sonndeg sonntag su sundag sunday sunnudagur sunnuntai svētdiena söndag søndag vasárnap zondag κυριακή воскресенье вс нд недела неделя недеља неділя нядзеля ראשון 日曜日 星期日 週日 일요일",
	"al astelehena dilluns dl esmaspäev hai hétfő hënë isnin lundi lunedì lunes luni luns maanantai maandag mandag monday montag mánudagur måndag mé méindeg pazartesi pirmadienis pirmdiena pondelok pondělí ponedeljak ponedeljek ponedjeljak poniedziałek pr pzt segunda senin t2 δευτέρα панядзелак пн понеделник понедельник понедељак понеділок שני 星期一 月曜日 週一 월요일",
	"antradienis ar asteartea ba di dienstag dimarts dinsdag dt dënschdeg kedd mar mardi martedì martes martë marți otrdiena salı selasa t3 teisipäev terça tiistai tirsdag tisdag torek tuesday tysdag utorak utorok wtorek úterý þriðjudagur τρίτη τρι аўторак вторник вівторок уторак שלישי 星期二 火曜日 週二 화요일",
	"asteazkena az dc dimecres ke keskiviikko kolmapäev mercoledì mercredi mi miercuri mittwoch miércoles miðvikudagur mércores mërkurë mëttwoch onsdag quarta rabu sreda srijeda streda středa sze szerda t4 trečiadienis trešdiena tư wednesday woensdag çarşamba çrş środa τετάρτη серада середа срд среда сряда רביעי 星期三 水曜日 週三 수요일",
	"ceturtdiena csütörtök czwartek dijous dj do donderdag donnerstag donneschdeg enjte fimmtudagur giovedì jeudi joi jueves kamis ketvirtadienis khamis kt neljapäev năm og osteguna perşembe prş quinta t5 thursday to torsdag torstai xoves četrtek četvrtak čtvrtek štvrtok πέμπτη πεμ чацвер четверг четвртак четврток четвъртък чт чцв חמישי 星期四 木曜日 週四 목요일",
	"cum cuma divendres dv fredag freideg freitag friday föstudagur jumaat jumat or ostirala pe penktadienis perjantai petak petek pi piatok piektdiena piątek pk pn premte pátek péntek reede sexta sáu t6 vendredi venerdì venres viernes vineri vrijdag vrydag παρασκευή петак петок петък пт пятница пятніца ятниця שישי 星期五 週五 金曜日 금요일",
	"bảy cts cumartesi dissabte ds larunbata lauantai laugardagur laupäev laurdag lr lördag lørdag sa sabato sabtu samedi samschdeg samstag saterdag saturday sb sestdiena shtunë sobota subota szombat sábado sâmbătă t7 zaterdag šeštadienis št σάββατο σαβ сабота сб суббота субота събота שבת 土曜日 星期六 週六 토요일",
}

const (
	monthsOfYear = 12
	daysOfWeek   = 7
)

// meaning is the set of months and weekdays that a word may denote, with a bit for each row of nameRows.
type meaning uint32

// month reports whether m includes month n, where January is 1.
func (m meaning) month(n int) bool { return m&(1<<(n-1)) != 0 }

// day reports whether m includes a weekday, where Sunday is 0.
func (m meaning) day(weekday int) bool { return m&(1<<(monthsOfYear+weekday)) != 0 }

// meanings maps each month or weekday name, and its prefixes, to the months and weekdays that it may denote. A prefix
// has at least two letters for a weekday, and three for a month. A word that is itself listed in nameRows is not
// treated as a prefix. For example, "mar" denotes March or the French Tuesday, but not the Finnish "marraskuu"
// (November).
var meanings = sync.OnceValue(func() map[string]meaning {
	byName := map[string]meaning{}
	byPrefix := map[string]meaning{}
	for row, names := range nameRows {
		bit := meaning(1) << row
		lettersMin := 3
		if isWeekday := row >= monthsOfYear; isWeekday {
			lettersMin = 2
		}
		for name := range strings.FieldsSeq(names) {
			byName[name] |= bit
			letters := []rune(name)
			for n := lettersMin; n < len(letters); n++ {
				byPrefix[string(letters[:n])] |= bit
			}
		}
	}
	all := byPrefix
	maps.Copy(all, byName) // A listed name replaces an equal prefix.
	return all
})

// meaningOf returns the months and weekdays that a word may denote, or 0 if there are none. The names are in UTF-8, so
// a word that is not valid UTF-8 is converted first, on the assumption that the log is in Latin-1.
func meaningOf(word string) meaning {
	if !utf8.ValidString(word) {
		word = string(userfile.Latin1([]byte(word)))
	}
	return meanings()[strings.ToLower(word)]
}
