"""The calls that are compared with PostgreSQL. `<name>` is an argument of `function_arguments`.

Where PostgreSQL reports an error, so must Alluvium, unless the call starts with `~`: a released
function may accept more. `[a|b]` stands for one call with each alternative.
"""

import re
from itertools import product

TEXT = r"""
[ascii|bit_length|char_length|length|octet_length|lower|upper|initcap|md5|reverse](<text>)
[btrim|ltrim|rtrim](<text>[|, <part>])
[left|right|repeat](<text>, <small>)
[lpad|rpad](<text>, <small>[|, <part>])
[strpos|starts_with|concat](<text>, <part>)
[replace|translate|concat_ws](<text>, <part>, <part>)
~chr(<int>)
~substr(<text>, <small>[|, <small>])
~overlay(<text> PLACING <part> FROM <small>[| FOR <small>])
position(<part> IN <text>)
~split_part(<text>, <part>, <small>)
string_to_array(<text>, <part>[|, <part>])
[quote_ident|quote_literal|quote_nullable](<quoted>)
format(<format>, <quoted>, <int>)
[num_nulls|num_nonnulls](<text>, <int>, <jsonb>)
to_hex([<bigint>|<int>])
ROW(<quoted>, <int>, <bool>, <texts>)::text
"""

TEXT_SEARCH = r"""
[to_tsvector|plainto_tsquery|phraseto_tsquery](['english'|'simple'], <prose>)::text
websearch_to_tsquery('english', <web_search>)::text
to_tsquery('english', <tsquery>)::text
(<tsquery>::tsquery [&&|<->] !! <tsquery>::tsquery)::text
(setweight(<tsvector>::tsvector, 'B') || <tsvector>::tsvector)::text
[length|tsvector_to_array](strip(<tsvector>::tsvector))
numnode(<tsquery>::tsquery)
<tsvector>::tsvector @@ <tsquery>::tsquery
round([ts_rank|ts_rank_cd](<tsvector>::tsvector, <tsquery>::tsquery[|, 1|, 38]) * 997.3)::int
"""

BYTES = r"""
[length|octet_length|bit_length|bit_count|md5|sha224|sha256|sha384|sha512](<bytes>)
encode([<bytes>|<long_bytes>], <encoding>)
decode(encode(<long_bytes>, 'base64'), 'base64')
decode(<written_bytes>, 'escape')
~decode(<text>, <encoding>)
convert_from(<bytes>, <charset>)
convert_to(<text>, <charset>)
[get_byte|get_bit](<bytes>, <small>)
[set_byte|set_bit](<bytes>, <small>, <count>)
substr(<bytes>, <small>[|, <small>])
~<written_bytes>::bytea
[btrim|ltrim|rtrim](<bytes>, <bytes>)
"""

PATTERNS = r"""
~<text> [LIKE|ILIKE] <like>[| ESCAPE '!']
~<text> [~|~*|!~] <pattern>
substring(<text> FROM <pattern>)
~ARRAY(SELECT m::text FROM [regexp_matches|regexp_split_to_table](<text>, <pattern>[|, <flags>]) m)
~[regexp_like|regexp_match|regexp_split_to_array](<text>, <pattern>[|, <flags>])
regexp_replace(<text>, <pattern>, <replacement>[|, <flags>|, <small>|, <nth>, <count>, <flags>])
~regexp_count(<text>, <pattern>[|, <small>|, <nth>, <flags>])
regexp_substr(<text>, <pattern>[|, <small>, <nth>|, <nth>, 1, <flags>, <count>])
~regexp_instr(<text>, <pattern>[|, <small>, <nth>|, <nth>, 1, <count>, <flags>, <count>])
~<text> SIMILAR TO <like>[| ESCAPE '!']
substring(<text> SIMILAR '_!"%!"_' ESCAPE '!')
"""

NUMBERS = r"""
[abs|ceil|floor|sign|trunc]([<int>|<decimal>|<double>])
[round|trunc](<decimal>, [-1|0|2])
[cbrt|degrees|radians|sin|cos|atan|asinh|tanh](<double>)
[sqrt|ln|log|log10|exp|tan|cot|sinh|cosh](<positive>)
~[asin|acos|atanh|acosh](<unit>)
[power|atan2](<positive>, <unit>)
[sind|cosd|tand|cotd](<degrees>)
[asind|acosd|atand](<unit>)
atan2d(<unit>, <unit>)
[gcd|lcm|mod|div](<int>, <small>)
[mod|div](<decimal>, <decimal>)
~factorial(<small>)
[scale|min_scale](<decimal>)
width_bucket(<decimal>, <decimal>, <decimal>, <small>)
width_bucket(<double>, <double>, <double>, <small>)
width_bucket(<small>, ARRAY[0, 2, 2, 5])
to_char([<decimal>|<int>|<double>], <number_template>)
to_number(to_char(<decimal>, '[S9G999G999D999|FM9,999,999.999]'), 'S9G999G999D99')
to_number(to_char(<decimal>, '9999999.99[MI|PR]'), '9999999.99[MI|PR]')
<written_number>::[int|bigint|float8]
"""

DATES = r"""
extract([year|quarter|month|week|day|dow|isodow|doy|isoyear] FROM [<date>|<timestamptz>])
extract([decade|century|millennium|epoch] FROM [<date>|<timestamp>|<interval>])
extract([hour|minute|second|milliseconds|microseconds|epoch] FROM [<time>|<timestamptz>|<interval>])
extract([year|month|day] FROM <interval>)
extract([julian|timezone|timezone_hour] FROM <timestamptz>)::float8
date_trunc('[second|minute|hour|day|week|month|quarter|year|decade|century]', <recent>)
date_trunc('[milliseconds|hour|day|month|quarter|year|decade]', <interval>)
date_trunc('[hour|day|week|month]', <recent>::timestamptz, <zone>)
date_bin('[15 minutes|7 days]', <recent>, TIMESTAMP '2001-01-01')
age(<timestamp>, <timestamp>)
timezone(<zone>, <recent>[|::timestamptz])
isfinite([<date>|<timestamp>|<interval>])
make_date(<year>, <month>, <day>)
make_time(<hour>, <day>, <seconds>)
[make_timestamp|make_timestamptz](<year>, <month>, <day>, <hour>, <day>, <seconds>)
make_timestamptz(<year>, <month>, <day>, <hour>, <day>, <seconds>, <zone>)
make_interval(<small>, <int>, <small>, <int>, <int>, <int>, <seconds>)
make_interval(secs => <seconds>, days => <int>)
[justify_days|justify_hours|justify_interval](<interval>)
<interval> [*|/] [<small>|<positive>]
(<date>, <date>) OVERLAPS (<date>, <date>)
(<recent>, <interval>) OVERLAPS (<recent>, <interval>)
to_timestamp(<int>)
to_char([<date>|<timestamp>|<timestamptz>], <time_template>)
to_char([<interval>|<time>], <interval_template>)
<written_date>::date
<written_timestamp>::[date|timestamp|timestamptz]
<written_interval>::interval
<interval>::interval [year|month|day to hour|minute|second(1)]
[<timestamp>::timestamp|<timestamptz>::timestamptz]([1|4])
timezone(INTERVAL '-90 minutes', [<timestamp>|<timestamptz>])
"""

# Each is used to write a timestamp, and to read it again.
TEMPLATES = [
    "YYYY-MM-DD HH:MI:SS",
    "YYYYMMDDHH24MISS",
    "FMMonth FMDDth, YYYY HH12:MI a.m.",
    "Dy DD Mon YY SSSS",
    'YYYY-MM-DD"T"HH24:MI:SS.USTZH:TZM',
    "IYYY-IW-ID HH24 MS",
    "Y,YYY DDD AD",
    "YYYY RM W",
    "YYYY WW",
    "J",
]
DATES += "".join(f"[to_date|to_timestamp](to_char(<recent>, '{t}'), '{t}')\n" for t in TEMPLATES)
DATES += "~to_date(<written_date>, '[YYYY-MM-DD|MM/DD/YYYY|DD Mon YYYY|YYYYMMDD|Month DD YY]')"

ARRAYS = r"""
[cardinality|array_ndims](<ints>)
[array_length|array_lower|array_upper](<ints>, <count>)
[array_append|array_remove|array_position|array_positions](<ints>, <count>)
[array_remove|array_position](<texts>, <part>)
~array_position(<ints>, <count>, <small>)
array_prepend(<count>, <ints>)
array_replace(<ints>, <count>, <count>)
array_cat(<ints>, <ints>)
array_to_string([<ints>|<texts>], <part>[|, <part>])
array_fill(<part>, ARRAY[<small>])
trim_array(<texts>, <small>)
<ints> [@>|<@|&&|=] <ints>
<texts> [@>|&&] '{a}'
[<ints>|<texts>]::text
"""

JSON = r"""
[<json>|<jsonb>] [->|->>] [<key>|<small>]
[<json>|<jsonb>] [#>|#>>] <path>
<jsonb> [@>|<@] <jsonb>
<jsonb> || <jsonb>
coalesce(<jsonb>, '{}') || '{"b":[]}'
<jsonb> ? <key>
<jsonb> ?| <path>
<jsonb> [?&|#-] <path>
<jsonb> - [<key>|<small>|<path>]
ARRAY(SELECT e::text FROM json_[array_elements|array_elements_text|object_keys](<json>) e)
(SELECT json_object_agg(key, value) FROM json_each[|_text](<json>))
ARRAY(SELECT e::text FROM jsonb_[array_elements|array_elements_text|object_keys](<jsonb>) e)
(SELECT json_object_agg(key, value) FROM jsonb_each[|_text](<jsonb>))
row_to_json(ROW(<text>, <json>, <ints>))
[json_typeof|json_array_length|json_strip_nulls](<json>)
[jsonb_typeof|jsonb_array_length|jsonb_strip_nulls|jsonb_pretty](<jsonb>)
json_extract_path[|_text](<json>, <key>, <key>)
jsonb_extract_path[|_text](<jsonb>, <key>)
[jsonb_set|jsonb_insert|jsonb_set_lax](<jsonb>, <path>, <jsonb>[|, <bool>])
jsonb_set_lax(<jsonb>, <path>, NULL, true, '[delete_key|return_target|raise_exception]')
[to_json|to_jsonb]([<quoted>|<double>|<decimal>|<timestamptz>|<interval>|<texts>|<json>])
[json|jsonb]_build_array(<bool>, <bytes>, <date>, <time>, <timestamp>, ARRAY[<jsonb>], 1.50)
[json|jsonb]_build_object(<key>, <json>, <int>, <ints>)
[json|jsonb]_object(<texts>[|, <texts>])
array_to_json(<ints>[|, <bool>])
[jsonb_contains|jsonb_contained](<jsonb>, <jsonb>)
"""

# These run over all generated rows, which `n` numbers.
AGGREGATES = r"""
[json_agg|jsonb_agg]([<int>|<text>|<jsonb>|<ints>] ORDER BY n DESC)
jsonb_agg(DISTINCT <small>)
jsonb_agg(<int> ORDER BY n) FILTER (WHERE <bool>)
[json|jsonb]_object_agg(coalesce(<key>, ''), <json> ORDER BY n)
to_jsonb(array_agg(<jsonb> ORDER BY n))
mode() WITHIN GROUP (ORDER BY [<small>|<part>][| DESC])
percentile_disc([0|0.3|1]) WITHIN GROUP (ORDER BY [<decimal>|<text>|<interval> DESC])
percentile_cont([0.5|0.95]) WITHIN GROUP (ORDER BY [<bigint>|<decimal> DESC|<interval>])
[percentile_cont|percentile_disc](ARRAY[0.25, NULL, 0.75]) WITHIN GROUP (ORDER BY <int>)
[sum|avg](<interval>)
[rank|dense_rank|percent_rank|cume_dist](1, 'a') WITHIN GROUP (ORDER BY <small>[| DESC], <part>)
"""


def expanded(lines):
    for line in filter(None, lines.splitlines()):
        parts = re.split(r"\[([^][]*\|[^][]*)\]", line)
        choices = [part.split("|") if nth % 2 else [part] for nth, part in enumerate(parts)]
        yield from map("".join, product(*choices))


SCALAR_CALLS = list(expanded(TEXT + BYTES + PATTERNS + NUMBERS + DATES + ARRAYS + JSON))
SCALAR_CALLS += expanded(TEXT_SEARCH)
SCALAR_CALLS += [
    "<small> = ANY(ARRAY[[1, 2], [<small>, 4]])",
    "<small> <> ALL(coalesce(ARRAY[[1, 2], [3, 4]], NULL))",
    "<jsonb> ?| ARRAY[['a'], ['cc']]",
]
AGGREGATE_CALLS = list(expanded(AGGREGATES))
