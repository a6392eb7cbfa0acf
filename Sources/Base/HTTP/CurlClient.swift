import CCurl
import Platform
import Synchronization

/// HTTP by libcurl's multi interface: all transfers share one thread and its pool of connections.
package final class CurlClient: HTTPClient, @unchecked Sendable {
    // Unchecked: only the worker uses `multi`, except for `wakeup`, which libcurl allows.

    package struct Options {
        /// The name of the client's thread.
        let name: String
        let timeoutMilliseconds: Milliseconds
        /// A PEM file of certificate authorities that are trusted instead of the system's.
        let authorityFile: String?
        /// The setting that names that file, for errors.
        let authoritySetting: String

        package init(
            name: String,
            timeoutMilliseconds: Milliseconds,
            authorityFile: String?,
            authoritySetting: String
        ) {
            self.name = name
            self.timeoutMilliseconds = timeoutMilliseconds
            self.authorityFile = authorityFile
            self.authoritySetting = authoritySetting
        }
    }

    private struct Submission {
        let request: HTTPRequest
        let continuation: UnsafeContinuation<Result<HTTPResponse, HTTPError>, Never>
    }

    private struct Intake {
        var submissions: [Submission] = []
        var isWorkerRunning = false
    }

    /// Further requests wait for a connection.
    static let maxConnections = 64

    private let options: Options
    private let worker: Worker
    private let multi: UnsafeMutableRawPointer
    private let intake = Mutex(Intake())

    package init(_ options: Options, on platform: any HostPlatform) throws(HTTPError) {
        if let reason = ccurl_load() {
            throw HTTPError(
                isTransient: false,
                detail: "libcurl 7.68 or newer is needed (\(String(cString: reason))); "
                    + "install the package libcurl4"
            )
        }
        guard let multi = ccurl_multi_init(Self.maxConnections) else {
            throw HTTPError(
                isTransient: false,
                detail: "libcurl cannot start: no memory or file descriptors"
            )
        }
        self.options = options
        self.multi = multi
        worker = platform.makeWorker(name: "\(options.name)-http")
        worker.reuseLargeBuffers()
    }

    deinit { ccurl_multi_cleanup(multi) }

    package func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse {
        let result = await withUnsafeContinuation { continuation in
            let wasRunning = intake.withLock { intake in
                intake.submissions.append(Submission(request: request, continuation: continuation))
                return exchange(&intake.isWorkerRunning, with: true)
            }
            if wasRunning { ccurl_multi_wakeup(multi) } else { worker.execute { self.run() } }
        }
        return try result.get()
    }

    /// Drives transfers until none is left.
    private func run() {
        var active: [UnsafeMutableRawPointer: (transfer: CurlTransfer, from: Submission)] = [:]
        while let submissions = takeSubmissions(endIfNone: active.isEmpty) {
            for submission in submissions {
                if let transfer = CurlTransfer(submission.request, options),
                    ccurl_multi_add_handle(multi, transfer.handle) == CURLM_OK
                {
                    active[transfer.handle] = (transfer, submission)
                } else {
                    let error = HTTPError(isTransient: true, detail: "libcurl refused the request")
                    submission.continuation.resume(returning: .failure(error))
                }
            }
            func finish(_ handle: UnsafeMutableRawPointer, _ code: CURLcode) {
                ccurl_multi_remove_handle(multi, handle)
                guard let (transfer, submission) = active.removeValue(forKey: handle) else {
                    return
                }
                submission.continuation.resume(returning: transfer.result(code))
            }
            // The poll returns at once for a new transfer, and for libcurl's own timers.
            guard ccurl_multi_poll(multi, 1000) == CURLM_OK, ccurl_multi_perform(multi) == CURLM_OK
            else {
                for handle in Array(active.keys) { finish(handle, CURLE_FAILED_INIT) }
                continue
            }
            var code = CURLE_OK
            while let handle = ccurl_multi_next_done(multi, &code) { finish(handle, code) }
        }
    }

    private func takeSubmissions(endIfNone: Bool) -> [Submission]? {
        intake.withLock { intake in
            intake.isWorkerRunning = !endIfNone || !intake.submissions.isEmpty
            return intake.isWorkerRunning ? exchange(&intake.submissions, with: []) : nil
        }
    }
}
