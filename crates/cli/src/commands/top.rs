//! `alluvium top`: the status stream of a server, drawn in the terminal.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use alluvium_client::{AttemptError, Connection};
use alluvium_proto::v1;
use alluvium_proto::v1::admin_client::AdminClient;
use alluvium_types::ErrorKind;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use tokio::signal::unix::{SignalKind, signal};
use tonic::{Status, Streaming};

use self::screen::Screen;
use crate::backend::connect;
use crate::config::{Place, Settings};
use crate::failure::Failure;

mod screen;

const KEY_POLL: Duration = Duration::from_millis(50);
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);
/// A server that sends nothing for this long counts as unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The width of the screen that is printed without a terminal.
const PRINTED_WIDTH: u16 = 120;

pub(super) async fn run(settings: &Settings) -> Result<(), Failure> {
    let Place::Server(url) = &settings.place else {
        return Err(Failure::usage("top requires a running server").with_hint("use --connect URL"));
    };
    let mut updates = updates(connect(url, settings)?);
    let mut screen = Screen::new(url.clone());
    // A wrong address or token is reported like that of any other command.
    screen.update(Ok(updates.next().await.expect("the stream is endless")?));
    if !io::stdout().is_terminal() {
        return write!(io::stdout().lock(), "{}", screen.to_text(PRINTED_WIDTH))
            .map_err(|error| Failure::io("write to standard output", &error));
    }
    let shown = match ratatui::try_init() {
        Ok(mut terminal) => show(&mut terminal, screen, updates).await,
        Err(error) => Err(error),
    };
    ratatui::restore();
    shown.map_err(|error| Failure::io("use the terminal", &error))
}

/// Returns the server's status messages, and the failure of each connection in between.
fn updates(server: Connection) -> BoxStream<'static, Result<v1::LiveStatus, Failure>> {
    let start = (server, None, Duration::ZERO);
    let updates = stream::unfold(start, async |(server, mut open, pause)| {
        tokio::time::sleep(pause).await;
        let next = tokio::time::timeout(SILENCE_MAX, next_message(&server, &mut open)).await;
        let next = match next {
            Ok(next) => next.map_err(Failure::of_call(&server)).map_err(Failure::of_read),
            Err(_elapsed) => {
                let message = format!("no response for {} s", SILENCE_MAX.as_secs());
                Err(Failure::of_kind(ErrorKind::Unavailable, message, None).of_read())
            }
        };
        let (open, pause) =
            if next.is_ok() { (open, Duration::ZERO) } else { (None, RECONNECT_PAUSE) };
        Some((next, (server, open, pause)))
    });
    updates.boxed()
}

async fn next_message(
    server: &Connection,
    open: &mut Option<Streaming<v1::LiveStatus>>,
) -> Result<v1::LiveStatus, AttemptError> {
    let messages = match open {
        Some(messages) => messages,
        None => {
            let request = v1::WatchStatusRequest {};
            open.insert(server.call_admin(request, AdminClient::watch_status).await?)
        }
    };
    Ok(messages.message().await?.ok_or_else(|| Status::unavailable("the server has stopped"))?)
}

async fn show(
    terminal: &mut DefaultTerminal,
    mut screen: Screen,
    mut updates: BoxStream<'static, Result<v1::LiveStatus, Failure>>,
) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    loop {
        terminal.draw(|frame| frame.render_widget(&screen, frame.area()))?;
        tokio::select! {
            Some(update) = updates.next() => screen.update(update.map_err(|it| it.message)),
            _ = terminate.recv() => return Ok(()),
            input = next_input() => if is_quit(&input?) {
                return Ok(());
            },
        }
    }
}

/// Waits for a key or a change of the window's size.
async fn next_input() -> io::Result<Event> {
    while !event::poll(Duration::ZERO)? {
        tokio::time::sleep(KEY_POLL).await;
    }
    event::read()
}

fn is_quit(input: &Event) -> bool {
    input.as_key_press_event().is_some_and(|key| {
        matches!(key.code, KeyCode::Char('q') | KeyCode::Esc)
            || (key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL))
    })
}
