/// Holds a closure for storage in a mutex.
///
/// A bare closure would be wrapped once more on every access, and every call would go through all
/// the wrappers.
struct LockedHandler<Body: Sendable>: Sendable {
    var call: Body?
}
