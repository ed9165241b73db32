//! Shared buckets, as the log stores them.
//!
//! The log has no credentials, only where each node finds them. Every text of a location fits a
//! metadata record.

use bincode::{Decode, Encode};

use crate::limits::PLACE_BYTES_MAX;
use crate::{BucketName, Error};

/// Where a bucket is, and how a node reaches it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BucketPlace {
    /// `s3://BUCKET[/PREFIX]`, `file:///DIRECTORY`, or `memory://`.
    pub url: String,
    /// The address of another store than Amazon's.
    pub endpoint: Option<String>,
    /// The store's region.
    pub region: Option<String>,
    /// Whether the store may be called without encryption.
    pub allow_http: bool,
    /// Where each node finds its keys.
    pub credentials: Credentials,
}

/// Where a node finds the keys of a store.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Credentials {
    /// In the variables that it was started with; without any, the machine's own role is asked.
    Environment,
    /// In a file that only its owner can read. It is read anew for each request, so that keys can be changed at any time.
    File {
        /// The file, by its whole path; each node has its own.
        path: String,
    },
}

/// Changes which buckets there are.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum BucketChange {
    /// Adds a bucket.
    Put {
        /// What datasets call it.
        name: BucketName,
        /// Where it is.
        place: BucketPlace,
        /// Whether it may take the place of another one with the name.
        replaces: bool,
    },
    /// Removes a bucket that nothing is in.
    Drop {
        /// What datasets call it.
        name: BucketName,
    },
    /// Says which bucket has a copy of what is in the others, if any has.
    Rescue {
        /// What datasets call it.
        name: Option<BucketName>,
    },
}

impl BucketChange {
    /// Returns which bucket is added or removed by it.
    #[must_use]
    pub fn name(&self) -> Option<&BucketName> {
        match self {
            Self::Put { name, .. } | Self::Drop { name } => Some(name),
            Self::Rescue { .. } => None,
        }
    }
}

impl BucketPlace {
    /// Refuses texts that are too long, or would show a key wherever they are shown.
    ///
    /// # Errors
    /// [`Error::Place`].
    pub fn validate(&self) -> Result<(), Error> {
        let file = match &self.credentials {
            Credentials::Environment => None,
            Credentials::File { path } => Some(path),
        };
        let refused = |reason| Err(Error::Place { reason });
        let texts = [Some(&self.url), self.endpoint.as_ref(), self.region.as_ref(), file];
        if texts.iter().flatten().any(|text| PLACE_BYTES_MAX < text.len()) {
            return refused("a text of it is longer than 1,024 bytes");
        }
        if texts.iter().flatten().any(|text| text.is_empty() || text.contains(char::is_control)) {
            return refused("a text of it is empty, or has control characters");
        }
        // Some programs take keys before an `@`, others behind a `?`.
        let has_key = |text: &String| text.contains(['@', '?', '#']);
        if has_key(&self.url) || self.endpoint.as_ref().is_some_and(has_key) {
            return refused("a credential is no part of an address");
        }
        let is_of_store = self.endpoint.is_some() || self.region.is_some() || file.is_some();
        if self.url.starts_with("file:") && (is_of_store || self.allow_http) {
            return refused("a directory has no endpoint, no region and no keys");
        }
        // One spelling, so that nothing can be said anew of it: each member would begin an empty one.
        if self.is_memory() && (self.url != "memory://" || is_of_store || self.allow_http) {
            return refused("one in memory is memory:// and no more");
        }
        match file {
            Some(path) if !path.starts_with('/') => {
                refused("the file with the keys is named by its whole path")
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Says whether each member has the bucket for itself, in its memory.
    #[must_use]
    pub fn is_memory(&self) -> bool {
        self.url.starts_with("memory:")
    }

    /// Says whether one of two places is within the other, or is the other under another spelling: whoever deletes there what nobody needs would delete the other's objects.
    #[must_use]
    pub fn is_nested_with(&self, other: &Self) -> bool {
        let steps = |text: &str| -> Vec<String> {
            text.split('/').filter(|step| !step.is_empty()).map(str::to_owned).collect()
        };
        let endpoint = |place: &Self| place.endpoint.as_deref().map(steps);
        let (one, another) = (plain_steps(&self.url), plain_steps(&other.url));
        let is_within = one.starts_with(&another) || another.starts_with(&one);
        endpoint(self) == endpoint(other) && steps(&self.url) != steps(&other.url) && is_within
    }
}

/// Returns the steps of an address as whoever opens it reads them: `file://localhost/a/../%62` is `file:///b`.
fn plain_steps(url: &str) -> Vec<Vec<u8>> {
    let (scheme, rest) = url.trim().split_once(':').unwrap_or_default();
    let (rest, fixed) = match scheme {
        "file" => (rest.strip_prefix("//localhost/").unwrap_or(rest), 1),
        // No step leads out of a bucket of a store.
        _ => (rest, 2),
    };
    let mut parts = rest.split('%');
    let mut decoded = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let byte = part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        decoded.push(byte.unwrap_or(b'%'));
        decoded.extend(part.bytes().skip(byte.map_or(0, |_| 2)));
    }
    let mut steps = vec![scheme.to_ascii_lowercase().into_bytes()];
    for step in decoded.split(|byte| matches!(byte, b'/' | b'\\')) {
        match step {
            b"" | b"." => {}
            b".." => steps.truncate(fixed.max(steps.len() - 1)),
            step => steps.push(step.to_vec()),
        }
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place() -> BucketPlace {
        BucketPlace {
            url: "s3://lake/data".to_owned(),
            endpoint: Some("https://store.example".to_owned()),
            region: None,
            allow_http: false,
            credentials: Credentials::File { path: "/etc/keys".to_owned() },
        }
    }

    #[test]
    fn a_place_with_a_key_in_it_or_with_an_endless_text_is_refused() {
        place().validate().expect("legal");
        let with = |change: fn(&mut BucketPlace)| {
            let mut place = place();
            change(&mut place);
            place.validate().expect_err("refused").to_string()
        };
        let key = "the URL and endpoint must not contain credentials ('@', '?' or '#')";
        assert!(with(|place| place.url = "s3://me:hush@lake".to_owned()).contains(key));
        let keyed = |place: &mut BucketPlace| place.endpoint = Some("http://me:hush@x".to_owned());
        assert!(with(keyed).contains(key) && !with(keyed).contains("hush"));
        assert!(with(|place| place.url.push_str("?secret=hush")).contains(key));
        let keyed = |place: &mut BucketPlace| place.endpoint = Some("https://x/?k=hush".to_owned());
        assert!(with(keyed).contains(key) && !with(keyed).contains("hush"));
        assert!(with(|place| place.region = Some("r".repeat(1_025))).contains("1,024"));
        assert!(with(|place| place.region = Some(String::new())).contains("empty"));
        let near = |place: &mut BucketPlace| {
            place.credentials = Credentials::File { path: "keys".to_owned() };
        };
        assert!(with(near).contains("must be absolute"));
        let directory = |place: &mut BucketPlace| place.url = "file:///mnt/lake".to_owned();
        assert!(with(directory).contains("takes no endpoint"));
    }

    #[test]
    fn a_place_has_all_that_a_store_needs_and_a_directory_nothing_of_it() {
        let with = |change: fn(&mut BucketPlace)| {
            let mut place = place();
            change(&mut place);
            place.validate()
        };
        assert_eq!(with(|place| place.region = Some("r".repeat(1_024))), Ok(()));
        assert_eq!(with(|place| place.allow_http = true), Ok(()));
        assert_eq!(with(|place| place.credentials = Credentials::Environment), Ok(()));
        with(|place| place.url.push('\n')).expect_err("a control character");
        let directory = |region: Option<&str>, allow_http| {
            let (url, region) = ("file:///mnt/lake".to_owned(), region.map(str::to_owned));
            let credentials = Credentials::Environment;
            BucketPlace { url, endpoint: None, region, allow_http, credentials }.validate()
        };
        assert_eq!(directory(None, false), Ok(()));
        directory(Some("eu"), false).expect_err("a directory has no region");
        directory(None, true).expect_err("and nothing to encrypt");
    }

    #[test]
    fn a_place_within_another_is_known_and_one_beside_it_is_none() {
        let at = |url: &str| BucketPlace { url: url.to_owned(), ..place() };
        for (one, other, is_nested) in [
            ("s3://lake", "s3://lake/rescue", true),
            ("s3://lake/a/", "s3://lake/a/b", true),
            ("file:///mnt", "file:///mnt/lake", true),
            ("file:///mnt", "file:///../x/../mnt/./lake", true),
            ("file:///mnt", "file://localhost/%6dnt\\lake", true),
            ("s3://lake/a", "S3://lake/../x/%2E%2e/a/b", true),
            ("s3://lake/a", "s3://lake/./a", true),
            ("file:///mnt/a", "file:///mnt/a/../b", false),
            ("s3://lake/a", "s3://lake/ab", false),
            ("s3://lake", "s3://lake-2/a", false),
            ("s3://lake/a", "s3://lake/a/", false),
            ("file:///lake", "s3://lake/a", false),
        ] {
            assert_eq!(at(one).is_nested_with(&at(other)), is_nested, "{one} {other}");
            assert_eq!(at(other).is_nested_with(&at(one)), is_nested, "{other} {one}");
        }
        let elsewhere = BucketPlace { endpoint: None, ..at("s3://lake/data/a") };
        assert!(place().is_nested_with(&at("s3://lake/data/a")));
        assert!(!place().is_nested_with(&elsewhere), "another store has a bucket of that name");
    }

    #[test]
    fn a_change_names_the_bucket_that_comes_or_goes_and_not_the_one_that_rescues() {
        let name = || "lake".parse::<BucketName>().expect("legal");
        let put = BucketChange::Put { name: name(), place: place(), replaces: false };
        assert_eq!(put.name(), Some(&name()));
        assert_eq!(BucketChange::Drop { name: name() }.name(), Some(&name()));
        assert_eq!(BucketChange::Rescue { name: Some(name()) }.name(), None);
    }
}
