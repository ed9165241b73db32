//! Embedding texts, and filling a vector column with the embeddings of a text column.

use std::sync::Arc;

use alluvium_rows::vector;
use alluvium_types::{Schema, bucket_of};
use arrow::array::{Array as _, AsArray as _, StringArray};
use arrow::datatypes::{DataType, Field};
use arrow::record_batch::RecordBatch;

use super::Searcher;
use super::columns::{self, VectorColumn};
use super::profiles::Scope;
use crate::api::{Caller, Written};
use crate::error::{Error, SearchFault};
use crate::log::replay::Operation;
use crate::search::ollama::{Embedder, TEXTS_MAX};

/// Which text column of an append is embedded, and into which vector column.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Embed {
    /// The column to embed.
    pub text_column: String,
    /// By default the table's only vector column.
    pub vector_column: Option<String>,
    /// By default the embedding model of the active profile.
    pub model: Option<String>,
}

impl Embed {
    /// Returns the schema of the input rows: the table's without the vector column.
    ///
    /// # Errors
    /// If a column is missing, ambiguous or of the wrong type.
    pub fn input_schema(&self, table: &Schema) -> Result<Schema, Error> {
        let column = self.column(table)?;
        let mut input = table.clone();
        input.fields.retain(|field| field.name != column.name);
        Ok(input)
    }

    /// Returns the texts of a batch that are not NULL.
    ///
    /// # Errors
    /// If the batch has no such text column.
    pub fn texts(&self, batch: &RecordBatch) -> Result<Vec<String>, Error> {
        Ok(self.text_array(batch)?.iter().flatten().map(str::to_owned).collect())
    }

    /// Adds the vector column to a batch, given one vector for each of [`Embed::texts`]. A NULL text
    /// gets a NULL vector.
    ///
    /// # Errors
    /// If the vectors do not fit the texts or the column, or the batch already has the column.
    pub fn with_vectors(
        &self,
        table: &Schema,
        batch: &RecordBatch,
        vectors: &[Vec<f32>],
    ) -> Result<RecordBatch, Error> {
        let (column, texts) = (self.column(table)?, self.text_array(batch)?);
        check_absent(&column, batch)?;
        let count = texts.len() - texts.null_count();
        if vectors.len() != count {
            return Err(SearchFault::VectorCount { vectors: vectors.len(), texts: count }.into());
        }
        let width = usize::from(column.dimensions);
        let mut values = vec![0.0; texts.len() * width];
        let rows = values.chunks_exact_mut(width).zip(&texts).filter(|(_, text)| text.is_some());
        for ((row, _), vector) in rows.zip(vectors) {
            column.check(vector)?;
            row.copy_from_slice(vector);
        }
        let array = vector::from_values(values, column.dimensions, texts.nulls().cloned());

        let before = table.fields.iter().take_while(|field| field.name != column.name);
        let position = before.filter(|field| batch.column_by_name(&field.name).is_some()).count();
        let (mut fields, mut arrays) = (batch.schema().fields().to_vec(), batch.columns().to_vec());
        fields.insert(position, Arc::new(Field::new(column.name, array.data_type().clone(), true)));
        arrays.insert(position, Arc::new(array));
        let schema = Arc::new(arrow::datatypes::Schema::new(fields));
        Ok(RecordBatch::try_new(schema, arrays).map_err(alluvium_rows::Error::from)?)
    }

    fn column(&self, table: &Schema) -> Result<VectorColumn, SearchFault> {
        let schema = alluvium_rows::to_arrow(table);
        columns::text_column(&schema, Some(&self.text_column), |_| false)?;
        VectorColumn::choose(&schema, self.vector_column.as_deref(), |_| false)
    }

    fn text_array(&self, batch: &RecordBatch) -> Result<StringArray, Error> {
        let name = columns::text_column(batch.schema_ref(), Some(&self.text_column), |_| false)?;
        if batch.column_by_name(&alluvium_rows::omitted::mask_name(name)).is_some() {
            // The default would be stored without its vector.
            return Err(alluvium_rows::Error::Missing { column: name.to_owned() }.into());
        }
        let texts = arrow::compute::cast(&batch[name], &DataType::Utf8);
        Ok(texts.map_err(alluvium_rows::Error::from)?.as_string::<i32>().clone())
    }
}

impl Searcher {
    pub(crate) async fn embed(
        &self,
        table: &str,
        model: Option<&str>,
        texts: &[String],
    ) -> Result<Vec<Vec<f32>>, Error> {
        let (_, scope) = self.writable(table, model).await?;
        self.embed_all(&scope, scope.options.document_prefix.as_deref(), texts, None).await
    }

    pub(crate) async fn append_embedded(
        &self,
        caller: &Caller,
        table: &str,
        upsert: bool,
        embed: &Embed,
        batches: Vec<RecordBatch>,
    ) -> Result<Written, Error> {
        // A model need not return the same bits twice, and other bytes would be a sequence conflict.
        if let Some(first) = self.executor.proposer.replay(caller, Operation::AddRows).await? {
            return Ok(first);
        }
        let (schema, scope) = self.writable(table, embed.model.as_deref()).await?;
        let (column, input) = (embed.column(&schema)?, embed.input_schema(&schema)?);
        let mut appender = self.executor.tables.appender(caller.clone(), table, upsert);
        let defaulted = appender.defaulted_columns().await?;
        drop(appender);
        // Embedding is slow, so bad rows are refused first.
        let mut rows_before = 0;
        for batch in &batches {
            check_absent(&column, batch)?;
            let mut input = input.clone();
            input.fields.retain(|field| {
                !defaulted.contains(&field.name) || batch.column_by_name(&field.name).is_some()
            });
            let (batch, masks) = alluvium_rows::omitted::split(batch.clone());
            for field in &mut input.fields {
                field.nullable |= masks.iter().any(|it| it.0 == field.name);
            }
            alluvium_rows::conform(&batch, &input).map_err(|error| error.moved_by(rows_before))?;
            rows_before += batch.num_rows();
        }
        let mut embedded = Vec::new();
        for batch in batches {
            let vectors = self
                .embed_all(
                    &scope,
                    scope.options.document_prefix.as_deref(),
                    &embed.texts(&batch)?,
                    Some(&column),
                )
                .await?;
            embedded.push(embed.with_vectors(&schema, &batch, &vectors)?);
        }
        match upsert {
            true => Box::pin(self.executor.tables.upsert(caller, table, embedded)).await,
            false => Box::pin(self.executor.tables.append(caller, table, embedded)).await,
        }
    }

    /// Embeds texts in several requests, and stops at the first vector that does not fit `column`.
    pub(super) async fn embed_all(
        &self,
        scope: &Scope,
        prefix: Option<&str>,
        texts: &[String],
        column: Option<&VectorColumn>,
    ) -> Result<Vec<Vec<f32>>, Error> {
        let model = scope.model.as_deref().ok_or(SearchFault::NoModel)?;
        let (options, keeps_loaded) = (&scope.options, scope.keeps_loaded);
        let embedder =
            Embedder { model, options, prefix: prefix.unwrap_or_default(), keeps_loaded };
        let (ollama, mut all) = (self.ollama()?, Vec::with_capacity(texts.len()));
        for texts in texts.chunks(TEXTS_MAX) {
            let request = Box::pin(ollama.embed(embedder, texts));
            let vectors = self.executor.cx.unless_stopping(request).await?;
            if let Some(VectorColumn { name, dimensions: expected }) = column
                && let Some(found) =
                    vectors.iter().map(Vec::len).find(|it| *it != usize::from(*expected))
            {
                let (model, column, expected) = (model.to_owned(), name.clone(), *expected);
                return Err(SearchFault::ModelDimensions { model, found, column, expected }.into());
            }
            all.extend(vectors);
        }
        Ok(all)
    }

    /// Finds a table that the client may write and the active profile allows.
    async fn writable(&self, table: &str, model: Option<&str>) -> Result<(Schema, Scope), Error> {
        let target = self.executor.proposer.target(table).await?;
        Ok((target.schema, self.scope(table, None, bucket_of(&target.record.bucket), model)?))
    }
}

fn check_absent(column: &VectorColumn, batch: &RecordBatch) -> Result<(), SearchFault> {
    match batch.column_by_name(&column.name) {
        Some(_) => Err(SearchFault::VectorsGiven { column: column.name.clone() }),
        None => Ok(()),
    }
}
