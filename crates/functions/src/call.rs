//! The arguments of a kernel: one row, or the rows of a group.

use std::any::Any;
use std::cell::RefCell;
use std::ops::Deref;
use std::rc::Rc;

use crate::column::Column;
use crate::error::{Error, Result};
use crate::value::Value;

/// The most parsed patterns that one batch keeps.
const CACHED_MAX: usize = 8;

type Cached = ([String; 2], Rc<dyn Any>);

/// The arguments for one row, which have the types of the declaration.
pub(crate) struct Call<'a> {
    values: Vec<Value<'a>>,
    bytes_max: usize,
    cache: RefCell<Vec<Cached>>,
    pub(crate) is_cancelled: &'a dyn Fn() -> bool,
}

impl<'a> Call<'a> {
    pub(crate) fn new(bytes_max: usize, is_cancelled: &'a dyn Fn() -> bool) -> Self {
        Self { values: Vec::new(), bytes_max, cache: RefCell::default(), is_cancelled }
    }

    /// Moves to a row. A constant is read only once.
    pub(crate) fn load(&mut self, columns: &'a [Column], row: usize) -> Result<()> {
        for (nth, column) in columns.iter().enumerate() {
            match self.values.get_mut(nth) {
                Some(_) if column.is_constant() => {}
                Some(value) => *value = column.value(row)?,
                None => self.values.push(column.value(row)?),
            }
        }
        Ok(())
    }

    /// Checks a size. A kernel calls this before its result grows to many times its arguments.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<()> {
        if bytes <= self.bytes_max { Ok(()) } else { Err(Error::TooLarge) }
    }

    /// Parses a pattern with its flags, unless a recent row had the same.
    pub(crate) fn cached<T: 'static>(
        &self,
        key: [&str; 2],
        parse: impl FnOnce() -> Result<T>,
    ) -> Result<Rc<T>> {
        let mut cache = self.cache.borrow_mut();
        let found = cache.iter().find(|(other, _)| *other == key);
        if let Some(parsed) = found.and_then(|(_, it)| Rc::clone(it).downcast().ok()) {
            return Ok(parsed);
        }
        let parsed = Rc::new(parse()?);
        cache.truncate(CACHED_MAX - 1);
        cache.insert(0, (key.map(str::to_owned), Rc::<T>::clone(&parsed)));
        Ok(parsed)
    }
}

impl<'a> Deref for Call<'a> {
    type Target = [Value<'a>];

    fn deref(&self) -> &[Value<'a>] {
        &self.values
    }
}

/// The rows of a group in their order. There is at least one.
pub(crate) struct Group<'a> {
    pub(crate) columns: &'a [Column],
    pub(crate) rows: Vec<usize>,
    pub(crate) bytes_max: usize,
}

impl<'a> Group<'a> {
    pub(crate) fn value(&self, argument: usize, nth: usize) -> Result<Value<'a>> {
        self.columns[argument].value(self.rows[nth])
    }
}
