//! Titles, headers, units and totals: no row is dropped on a guess, or loaded as data that is none.

use alluvium_ingest::{BATCH_ROWS, Error, open_with};

use crate::detection::{csv, load, loaded, refused, with};
use crate::{TestFile, parcels, show};

const FRUIT: &str = "fruit,boxes,kg\nfig,4,1.5\nplum,6,2.25\nlime,1,8\n";

#[test]
fn a_file_without_a_header_loads_whole_or_asks() {
    let named = |rows| csv(format!("column_1,column_2\n{rows}"));
    for rows in ["7,fig\n8,plum\n", "fig,2021-01-02\nplum,2021-01-03\n", "0.5,1.5\n"] {
        assert_eq!(csv(rows), named(rows));
    }
    let no_header = with(|it| it.header_rows = Some(0));
    for rows in ["fig,4\nplum,6\n", "0,1\n5,6\n"] {
        assert!(refused(rows).starts_with("line 1 looks like data"), "{rows}");
        assert_eq!(loaded("a.csv", rows, &no_header), named(rows));
        assert!(!loaded("a.csv", rows, &with(|it| it.header_rows = Some(1))).contains("column_"));
    }
    for pivot in ["fruit,2020,2021\nfig,4,5\n", "fruit,2020-01-01\nfig,4\n", ",0,1\n0,4,5\n"] {
        assert!(!csv(pivot).contains("column_2"), "{pivot}");
    }

    let file = TestFile::new("a.csv", "1,Graz,2.5,3.10,2021-01-02\n");
    assert!(matches!(file.read(Some(&parcels())), Err(Error::AmbiguousHeader { line: 1 })));
    let mut reader = open_with(&file.source().into(), &parcels(), &no_header).expect("opens");
    assert!(
        show(&[reader.next().expect("a batch").expect("valid")]).contains("| 1  | Graz | 2.5 ")
    );
}

#[test]
fn rows_that_may_be_data_are_not_skipped_as_titles() {
    for (text, error) in [
        ("pet,,\ncat,grey,shy\ndog,tan,loud\n", "the rows above line 2"),
        ("Report:,Sales\nPeriod:,May\n\nfruit,kg\nfig,4\n", "the rows above line 4"),
        ("Report:,Sales\nYear:,2024\nMonth:,5\n\nfruit,kg\nfig,4\n", "the rows above line 5"),
        (&format!("Stock,,by Ann\nNorth,,\n,,\n{FRUIT}"), "the rows above line 4"),
        ("tags\na|b\nc|1\nd|2\n", "the rows above line 2"),
        ("word\nup\n\nleft,right\n", "line 4: found 2 fields"),
        ("word\nup\n\nleft,right\nin,out\n", "the rows above line 4"),
        (&format!("pet,legs\ncat,4\nhen,2\n\n{FRUIT}"), "the rows above line 5"),
    ] {
        assert!(refused(text).contains(error), "{}", refused(text));
    }
    assert_eq!(csv("Pets\n\npet,coat\ncat,grey\n"), csv("pet,coat\ncat,grey\n"));
    TestFile::new("a.csv", "1,Graz\nid,city\n2,Linz\n")
        .read(Some(&parcels()))
        .expect_err("has data above");
}

#[test]
fn units_and_further_headers_stop_the_load_at_their_line() {
    for second in [",pcs,kg", "Obst,Kisten,Gewicht", ",,[kg]"] {
        let text = FRUIT.replacen('\n', &format!("\n{second}\n"), 1);
        assert!(refused(&text).starts_with("line 2 looks like a row of units"), "{text}");
        assert_eq!(loaded("a.csv", &text, &with(|it| it.header_rows = Some(2))), csv(FRUIT));
        assert_eq!(
            load(&TestFile::new("a.csv", text), &with(|it| it.header_rows = Some(1)))
                .expect("loads")[0]
                .num_rows(),
            4
        );
    }
    assert!(refused("fruit,sold,\n,2020,2021\nfig,4,5\n").starts_with("line 2 looks like"));
    let logged = FRUIT.replacen('\n', "\n,pcs,kg\n,Sum,Avg\n", 1);
    assert!(refused(&logged).contains("--header-rows 3"));
    assert_eq!(loaded("a.csv", &logged, &with(|it| it.header_rows = Some(3))), csv(FRUIT));
    for (text, rows) in [
        ("fruit,mass\n,kg\n,Avg\nfig,4\n", 3),
        ("mass\nkg\nAvg\n4\n", 3),
        ("fruit,boxes,kg\n,pcs,kg\n,Sum,Avg\nfig,NA,NA\nplum,6,2\n", 3),
        ("fruit,boxes,kg\n,pcs,kg\n,,Avg\nfig,4,1\n", 3),
        ("fruit,boxes,kg\n\n,pcs,kg\n,Sum,Avg\nfig,4,1\n", 4),
    ] {
        assert!(refused(text).contains(&format!("--header-rows {rows},")), "{text}");
    }
    assert!(csv("id,size\nA1,M\nA2,L\nA3,38\n").contains("A1"));
    assert!(refused(FRUIT.repeat(2)).starts_with("line 5 repeats the header"));
    assert!(csv("name,room\nAda,B7\nBen,12\nCem,14\n").contains("B7"));
}

#[test]
fn totals_stop_the_load_unless_a_flag_says_what_they_are() {
    for total in ["Grand total:,11,11.75", "SUMME,,11.75", ",11,11.75", "Yhteensä,11,11.75"] {
        let text = format!("{FRUIT}\n{total}\n,,\n");
        assert!(refused(&text).starts_with("line 6 looks like a row of totals"), "{total}");
        assert_eq!(loaded("a.csv", &text, &with(|it| it.skip_footer = Some(1))), csv(FRUIT));
        assert_eq!(loaded("a.csv", &text, &with(|it| it.rejects_rows = true)), csv(FRUIT));
        assert!(loaded("a.csv", &text, &with(|it| it.skip_footer = Some(0))).contains("11.75"));
    }
    assert!(
        refused(format!("{FRUIT}Subtotal,11,\n{}", "pear,1,1\n".repeat(9))).starts_with("line 5 ")
    );
    assert!(csv("firm,wells\nEni,4\nOMV,6\nTotal,7\n").contains("Total"));
}

#[test]
fn a_footer_is_found_on_either_side_of_a_batch_boundary() {
    for rows in BATCH_ROWS - 2..=BATCH_ROWS + 1 {
        let text = format!("k,n\n{}Total,{rows}\nestimated,\n", "a,1\n".repeat(rows));
        assert!(refused(&text).starts_with(&format!("line {} looks like", rows + 2)));
        let batches = load(&TestFile::new("a.csv", text), &with(|it| it.skip_footer = Some(2)));
        assert_eq!(batches.expect("loads").iter().map(|it| it.num_rows()).sum::<usize>(), rows);
    }
}

#[test]
fn ordinary_rows_that_resemble_totals_or_units_are_loaded() {
    let films = format!("title,year\n{}Total Recall,1990\n", "Up,2009\n".repeat(BATCH_ROWS + 99));
    for text in [
        "name,a,b\nw,1,0\nx,0,1\ny,1,1\nz,2,2\n",
        "metric,n\nrequests,5\ntotal errors,5\n",
        "name,a,b\nAnn,-,-\nBob,1,2\n",
        "region,2023,2024\nN,1950,30\n",
        "id,size\nA1,M\nA2,38\n",
        &films,
    ] {
        let batches = load(&TestFile::new("a.csv", text), &with(|_| ())).expect("loads");
        assert_eq!(batches.iter().map(|it| it.num_rows()).sum::<usize>(), text.lines().count() - 1);
    }
    let rows = BATCH_ROWS + 99;
    assert!(
        refused(format!("k,n,unit\n{}Total,{rows},EUR\n", "a,1,EUR\n".repeat(rows)))
            .contains("totals")
    );
}

#[test]
fn conflicting_evidence_about_a_header_loses_and_invents_no_row() {
    assert!(csv("1,Ann,-\n2,Bob,30\n").contains("column_3"));
    for text in [
        "Tea,1999\nRye,350\nOats,420\n",
        "Ann,,Rome\nBob,41,Oslo\n",
        "Ann,NA\nBob,41\n",
        "400,410,420\n0.12,0.13,0.15\n",
    ] {
        assert!(refused(text).starts_with("line 1 looks like data"), "{text}");
    }
    for text in ["1,Graz\n2,Wels\n\nid,city\n3,Linz\n", "1,Graz,\nid,city,day\n2,Linz,\n"] {
        TestFile::new("a.csv", text).read(Some(&parcels())).expect_err(text);
    }
}

#[test]
fn a_header_of_years_is_a_header() {
    for years in ["2021,2022", "1850,1860", "2021/22,2022/23"] {
        let table = format!("region,{years}\nN,10,20\nS,11,21\n");
        assert!(csv(&table).contains("| region |"), "{table}");
        for titles in ["Sales\n", "Sales,,\n", "Sales,,\nin EUR,,\n,,\n"] {
            assert_eq!(csv(format!("{titles}{table}")), csv(&table), "{titles}");
        }
    }
    assert!(csv("2000,1850\n1200,1300\n").contains("column_2"));
    assert!(refused("Ada,1815,1852\nAlan,1912,1954\n").starts_with("line 1 looks like data"));
}
