//! The verdict on the digests that the voters report.

use alluvium_engine::internals::judge;
use alluvium_types::{Checkpoint, LogIndex};

#[test]
fn a_verdict_falls_when_no_answer_can_change_it() {
    let (one, two, three) = ([1; 32], [2; 32], [3; 32]);
    let point = LogIndex(9);
    let agreed = |digest| Some(Checkpoint::Agreed { point, digest });
    let disputed = Some(Checkpoint::Disputed { point });
    assert_eq!(judge(point, &[], 3), None);
    assert_eq!(judge(point, &[one], 3), None);
    assert_eq!(judge(point, &[one, one], 3), agreed(one));
    assert_eq!(judge(point, &[two, one], 3), None, "the third decides");
    assert_eq!(judge(point, &[two, one, two], 3), agreed(two));
    assert_eq!(judge(point, &[one, two, three], 3), disputed);
    assert_eq!(judge(point, &[one, two], 2), disputed, "one of two is no majority");
    assert_eq!(judge(point, &[one, two, three], 5), None);
    assert_eq!(judge(point, &[one, one, two, two], 4), disputed);
    assert_eq!(judge(point, &[one], 1), agreed(one), "a voter with learners");
}
