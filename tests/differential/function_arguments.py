"""Generators of function arguments. They stay within the documented differences and limits."""

import json
from datetime import date, timedelta


def one_of(values, separator="|"):
    return lambda rng: rng.choice(values.split(separator))


def between(low, high):
    return lambda rng: str(rng.randint(low, high))


def text_of(alphabet, longest):
    return lambda rng: "".join(rng.choices(alphabet, k=rng.randint(0, longest)))


def array_of(element, longest=4, nulls=0.15):
    def item(rng):
        return "NULL" if rng.random() < nulls else json.dumps(element(rng), ensure_ascii=False)

    return lambda rng: "{" + ",".join(item(rng) for _ in range(rng.randint(0, longest))) + "}"


PROSE = """The rivers' flooded of universities well-kept covid-19 3.5e2 1.2.3 -7 ada@example.org
    https://example.org/a?b and/or <b>bold</b> &amp; U.S.A. won't snake_case résumé (mp3),"""
LEXEMES = ["the", "cats", "cat", "dog"]


def sentence_of(words):
    return lambda rng: " ".join(rng.choices(words, k=rng.randint(0, 6)))


def tsvector(rng):
    places = range(1, rng.randint(1, 10))
    return " ".join(f"{rng.choice(LEXEMES)}:{it}{rng.choice('ADD')}" for it in places)


def tsquery(rng, depth=2):
    if depth == 0 or rng.random() < 0.2:
        return rng.choice(["the", "cat", "dog", "dog:A", "ca:*"])
    operator = rng.choice(["&", "|", "<->", "<2>", "& !"])
    return f"({tsquery(rng, depth - 1)} {operator} {tsquery(rng, depth - 1)})"


def decimal(rng):
    size = 10 ** rng.randint(0, 7)
    return f"{rng.randint(-size, size) * rng.choice([1, 5, 100, 1000]) / 1000:.3f}"


def day(rng):
    year = rng.choice([1900, 1969, 1970, 1999, 2000, 2001, 2021, 2024, rng.randint(1700, 2200)])
    return str(date(year, 1, 1) + timedelta(rng.choice([-1, 0, 2, 59, rng.randint(0, 365)])))


def time(rng):
    hour, fraction = rng.choice([0, 12, rng.randint(0, 23)]), one_of("||.25|.001|.123456")(rng)
    return f"{hour:02}:{rng.randint(0, 59):02}:{rng.randint(0, 59):02}{fraction}"


def timestamp(rng):
    # Local times that Berlin and New York skip or repeat.
    shifts = "2024-03-31 02:30:00|2024-10-27 02:30:00|2024-03-10 02:30:00|2024-11-03 01:30:00"
    return one_of(shifts)(rng) if rng.random() < 0.15 else f"{day(rng)} {time(rng)}"


def recent(rng):
    """The zone database has rules only up to the year 2099."""
    while not "1960" < (value := timestamp(rng)) < "2037":
        pass
    return value


def interval(rng):
    units = {"months": 150, "days": 70, "hours": 60, "minutes": 90, "milliseconds": 70_000}
    chosen = [unit for unit in units if rng.random() < 0.5] or ["days"]
    return " ".join(f"{rng.randint(-units[u] // 2, units[u])} {u}" for u in chosen)


def value(rng, depth=0):
    kind = rng.random() + depth * 0.3
    if kind < 0.5:
        return {KEY(rng): value(rng, depth + 1) for _ in range(rng.randint(0, 3))}
    if kind < 0.85:
        return [value(rng, depth + 1) for _ in range(rng.randint(0, 3))]
    return rng.choice([None, None, True, 1, 1.0, -2.5, "a", "b", 'é"\n'])


def document(rng):
    return json.dumps(value(rng), ensure_ascii=False, indent=rng.choice([None, None, 1]))


def template_of(patterns):
    def pattern(rng):
        name = rng.choice(patterns.split())
        return one_of("|||FM")(rng) + name + one_of("|||||th|TH")(rng)

    return lambda rng: one_of(' |-|, |:|"at"')(rng).join(pattern(rng) for _ in range(3))


def number_template(rng):
    whole = one_of("9|999|0|990|0999|9,999|9G999G999|0,000|9999999|")(rng)
    fraction = one_of("||.9|.99|.00|D09|.9999")(rng) if whole else ".99"
    around = one_of('#|#|#|S#|#S|MI#|#MI|#PR|SG#|#SG|PL#|#PL|$#|#%|L#|#th|# "kg"')(rng)
    if rng.random() < 0.1:
        return one_of("RN|FMrn|9.99EEEE|9EEEE|9999V99|FM99V9")(rng)
    return one_of("|FM")(rng) + around.replace("#", whole + fraction)


def written_date(rng):
    formats = (
        "%Y-%m-%d|%Y-%-m-%-d|%Y/%m/%d|%m/%d/%Y|%-m/%-d/%y|%m-%d-%Y|%m.%d.%Y|%b %-d %Y|%B %d, %Y"
        "|%d %b %Y|%d-%b-%Y|%Y-%b-%d|%d-%b-%y|%a, %d %b %Y|%A %B %d %Y|%Y%m%d| %Y-%m-%d |%Y.%j"
        "|%d/%m/%Y|%b %Y|%Y-%m-%d AD"
    )
    return date.fromisoformat(recent(rng)[:10]).strftime(one_of(formats)(rng))


def written_timestamp(rng):
    clock = one_of("4:05|04:05:06|16:05:06.789|4:05 PM|12:00am|12:30:01 pm|24:00|25:00|13:00 PM")
    zone = one_of("|||Z| UTC|+02| -08:00|+0530| -3| PST| CEST| Europe/Berlin| Nowhere")
    return f"{written_date(rng)} {clock(rng)}{zone(rng)}"


def written_interval(rng):
    fixed = (
        "P1Y2M3DT4H5M6.5S|PT36H|P2W|P-1.5D|P0001-02-03T04:05:06|1-2|-1-2 +3 -4:05:06|3 4:05:06|90"
        "|1:30|1:30.5|-0:30|1 month - 1 day|1h30m|5m|1 day, 2 hours|1 fortnight|P|1 day 2 days"
    )
    if rng.random() < 0.4:
        return one_of(fixed)(rng)
    units = ["decades", "yr", "mons", "weeks", "d", "Hours", "min", "secs"]
    amount = one_of("1|2|-3|+10|1.5|-0.25|.5")
    fields = " ".join(f"{amount(rng)} {unit}" for unit in rng.sample(units, rng.randint(1, 3)))
    return one_of("||@ ")(rng) + fields + one_of("|| ago")(rng)


KEY = one_of("a|b|cc|0")
WORD = text_of("aabbA é,1", 8)
CLOCK = "HH HH12 HH24 MI SS MS US FF1 FF3 FF6 SSSS AM pm A.M."
CALENDAR = (
    "Y,YYY YYYY YYY YY Y IYYY IYY IY I BC a.d. MONTH Month month MON Mon MM DAY Day DY dy DDD "
    "IDDD DD D ID W WW IW CC J Q RM rm TZ TZH TZM OF"
)

# The name in a call -> its type, and its generator.
ARGUMENTS = {
    "bool": ("boolean", one_of("true|false")),
    "small": ("int", between(-3, 7)),
    "count": ("int", between(0, 3)),
    "nth": ("int", between(1, 3)),
    "int": ("int", between(-70, 300)),
    "bigint": ("bigint", between(-(2**40), 2**40)),
    "year": ("int", between(1960, 2036)),
    "month": ("int", between(1, 13)),
    "day": ("int", between(1, 31)),
    "hour": ("int", between(0, 23)),
    "seconds": ("float8", one_of("0|1.5|59.999|7.000001|61")),
    "decimal": ("numeric(12,3)", decimal),
    "double": ("float8", decimal),
    "positive": ("float8", one_of("0.25|1.5|2|10|123.456")),
    "fraction": ("float8", one_of("0|0.1|0.25|0.5|0.95|1|0.3333333")),
    "unit": ("float8", one_of("-1|-0.5|0|0.3|0.5|1|2")),
    "degrees": ("float8", one_of("0|30|45|60|90|135|180|-30|-90|270|390|12.5")),
    "text": ("text", WORD),
    "part": ("text", text_of("ab ,é", 2)),
    "quoted": ("text", text_of("aB'\"\\ ", 4)),
    "bytes": ("bytea", lambda rng: "\\x" + text_of(["00", "61", "5c", "ff", "c3a9"], 5)(rng)),
    "long_bytes": ("bytea", lambda rng: "\\x" + rng.randbytes(rng.choice([1, 56, 57, 130])).hex()),
    "written_bytes": ("text", one_of(r"a|a\001|\\|\377b|\x6162|\x 61 62|\x6|é|")),
    "encoding": ("text", one_of("hex|base64|escape|HEX")),
    "charset": ("text", one_of("UTF8|utf-8|LATIN1|none")),
    "pattern": ("text", one_of(r"a;b*;[ab]+;(a)(b)?;(\w)\s;^.;.$;é|,;;(;A;a{2};\d", ";")),
    "replacement": ("text", one_of(r"x||<\&>|\1\2|$1|US$5|\\|\q|\1a")),
    "flags": ("text", one_of("||i|g|gi|ic|q|z")),
    "like": ("text", text_of([*"ab%%_", "!%", "!a"], 4)),
    "format": ("text", one_of("%s %s|%2$s %1$L|%I|%5s:%-5s:|%%%L|%s %s %s|%d")),
    "date": ("date", day),
    "time": ("time", time),
    "timestamp": ("timestamp", timestamp),
    "timestamptz": ("timestamptz", timestamp),
    "recent": ("timestamp", recent),
    "interval": ("interval", interval),
    "zone": ("text", one_of("UTC|Europe/Berlin|America/New_York|Asia/Kolkata|PST|cet|Nowhere")),
    "time_template": ("text", template_of(f"{CLOCK} {CALENDAR}")),
    "interval_template": ("text", template_of("HH24 HH12 MI SS MS US SSSS DD MM YYYY")),
    "number_template": ("text", number_template),
    "written_date": ("text", written_date),
    "written_timestamp": ("text", written_timestamp),
    "written_interval": ("text", written_interval),
    "written_number": ("text", one_of("12| 12 |+7|-0|1 2|x|")),
    "ints": ("int[]", array_of(between(0, 3))),
    "texts": ("text[]", array_of(one_of('a|b||a b|null|"|é,'))),
    "prose": ("text", sentence_of(PROSE.split())),
    "web_search": ("text", sentence_of(["the", "cats", "or", "-dog", '"fat rats"', "a&b"])),
    "tsvector": ("text", tsvector),
    "tsquery": ("text", tsquery),
    "key": ("text", KEY),
    "path": ("text[]", array_of(one_of("a|a|b|cc|0|1|-1|5|-5"), 2, 0.03)),
    "json": ("json", document),
    "jsonb": ("jsonb", document),
}
