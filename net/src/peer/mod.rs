//! Links between nodes with TLS and authentication, behind the engine's `Network`.

mod handshake;
mod link;

use std::{io, net::IpAddr, rc::Rc, sync::Arc, time::Duration};

use millrace_engine::{
    io::{
        Clock, Spawn,
        buf::Pool,
        link::{Destination, Link, LocalFuture, Network},
        net::{Handshake, Incoming, Stream, TcpNetwork},
        race,
        runtime::RealEnv,
    },
    limits::PEER_CONNECT_TIMEOUT,
};

use self::handshake::{Failure, Handshaker, Opened};
use crate::{
    handler::LoginTurns,
    limits::{PEER_ACCESS_POLL, PEER_ACL_POLL, PEER_REFUSED_PAUSE, UNAUTHENTICATED_PEERS_BYTES},
    security::{ANONYMOUS, Admission, LinkSecurity, PeerSecurity},
};

/// The network of the control thread.
pub(crate) fn network(
    security: Option<Arc<PeerSecurity>>,
    env: &RealEnv,
    pool: &Pool,
) -> Rc<dyn Network> {
    secured(security.and_then(|it| it.control()), env, pool)
}

/// The network of one shard.
pub(crate) fn replication_network(
    security: Option<Arc<PeerSecurity>>,
    env: &RealEnv,
    pool: &Pool,
) -> Rc<dyn Network> {
    secured(security.and_then(|it| it.replication()), env, pool)
}

fn secured(security: Option<Arc<LinkSecurity>>, env: &RealEnv, pool: &Pool) -> Rc<dyn Network> {
    let Some(security) = security else { return Rc::new(TcpNetwork) };
    let (env, pool, turns) = (env.clone(), pool.clone(), LoginTurns::default());
    let admission = Admission::new(UNAUTHENTICATED_PEERS_BYTES, security.timeout());
    Rc::new(SecureNetwork { security, env, pool, admission, turns })
}

struct SecureNetwork {
    security: Arc<LinkSecurity>,
    env: RealEnv,
    pool: Pool,
    admission: Rc<Admission>,
    /// For incoming connections.
    turns: LoginTurns,
}

impl SecureNetwork {
    /// Authenticates the node that has connected.
    async fn admit(&self, stream: Stream, is_plain: bool) -> Option<Rc<dyn Link>> {
        let address = stream.peer().ip();
        let refuse = |why: &str| self.security.audit_failure(address, None, why);
        if self.security.is_plaintext() {
            let allowed = self.security.authorize(ANONYMOUS, address);
            allowed.map_err(|why| refuse(&why)).ok()?;
            return is_plain.then(|| Rc::new(stream) as Rc<dyn Link>);
        }
        if is_plain {
            refuse("the other node uses PLAINTEXT");
            return None;
        }
        let ticket = self.admission.admit(address);
        let expired = async { refuse(ticket.expired(&self.env).await) };
        let handshake = Box::pin(Handshaker::new(self, stream, Some(&ticket)).accept());
        match race(handshake, expired).await? {
            Ok(opened) => return Some(self.watched(opened)),
            Err(Failure::Refused(reason)) => refuse(&reason),
            Err(Failure::Silent | Failure::Closed) => {}
        }
        None
    }

    /// Returns the link, and closes it once its user has lost its access.
    fn watched(&self, (link, user): Opened) -> Rc<dyn Link> {
        let link: Rc<dyn Link> = Rc::new(link);
        let Some(user) = user.filter(|it| self.security.can_revoke(it)) else { return link };
        let (weak, security, env) = (Rc::downgrade(&link), self.security.clone(), self.env.clone());
        self.env.spawn(async move {
            loop {
                env.sleep(PEER_ACCESS_POLL).await;
                let Some(link) = weak.upgrade() else { return };
                if let Err(why) = security.check_again(&user) {
                    let why = format!("closing a link: {why}");
                    security.audit_failure(user.address(), Some(user.name()), &why);
                    return link.close();
                }
            }
        });
        link
    }

    /// Closes an anonymous link if the ACLs deny it, once this node has them.
    fn check_later(&self, link: &Rc<dyn Link>, address: IpAddr) {
        let (link, security, env) = (Rc::downgrade(link), self.security.clone(), self.env.clone());
        self.env.spawn(async move {
            while !security.has_acls() && link.strong_count() > 0 {
                env.sleep(PEER_ACL_POLL).await;
            }
            if let Some((link, why)) =
                link.upgrade().zip(security.authorize(ANONYMOUS, address).err())
            {
                let why = format!("closing a link from this node's startup: {why}");
                security.audit_failure(address, None, &why);
                link.close();
            }
        });
    }

    /// Gives up on a silent host as early as a plaintext node does.
    async fn in_time<T>(&self, connecting: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let outcome = race(connecting, self.env.sleep(PEER_CONNECT_TIMEOUT)).await;
        outcome
            .ok_or_else(|| io::Error::new(io::ErrorKind::TimedOut, "the connection timed out"))?
    }
}

impl Network for SecureNetwork {
    fn connect<'a>(
        &'a self,
        address: &'a str,
        destination: Destination,
    ) -> LocalFuture<'a, io::Result<Rc<dyn Link>>> {
        if self.security.is_plaintext() {
            return TcpNetwork.connect(address, destination);
        }
        Box::pin(async move {
            let stream =
                self.in_time(TcpNetwork::open(address, destination, Handshake::Secure)).await?;
            let (ip, host) = (stream.peer().ip(), self.security.host(address));
            let reason = match Handshaker::new(self, stream, None).connect(host).await {
                Ok(opened) => return Ok(self.watched(opened)),
                Err(Failure::Silent) if self.security.allows_plaintext() => {
                    return self.in_time(TcpNetwork.connect(address, destination)).await;
                }
                Err(Failure::Silent) => {
                    return Err(io::Error::other("it closed the connection; it may be PLAINTEXT"));
                }
                // It may have died, so the failure detector must hear of it at once.
                Err(Failure::Closed) => {
                    return Err(io::Error::other("it closed the connection during the login"));
                }
                Err(Failure::Refused(reason)) => format!("connecting to {address}: {reason}"),
            };
            self.security.audit_failure(ip, None, &reason);
            self.env.sleep(PEER_REFUSED_PAUSE).await;
            Err(io::Error::other(reason))
        })
    }

    fn prefer_next_address(&self, address: &str, tried: usize) -> bool {
        TcpNetwork.prefer_next_address(address, tried)
    }

    fn login_timeout(&self) -> Duration {
        if self.security.is_plaintext() { Duration::ZERO } else { self.security.timeout() }
    }

    fn accept(&self, incoming: Incoming) -> LocalFuture<'_, Option<Rc<dyn Link>>> {
        let is_plain = incoming.handshake() == Handshake::None;
        if is_plain && self.security.allows_plaintext() {
            return TcpNetwork.accept(incoming);
        }
        Box::pin(async move {
            let (stream, is_early) = (incoming.attach(), self.security.admits_before_acls());
            let address = stream.peer().ip();
            let link = self.admit(stream, is_plain).await?;
            if is_early {
                self.check_later(&link, address);
            }
            Some(link)
        })
    }
}
