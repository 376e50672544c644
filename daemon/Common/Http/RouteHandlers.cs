using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Http;

/// <summary>Binds handlers to declared operations, which say how to read the body and write the answer.</summary>
internal static class RouteHandlers
{
    extension<TBody, TAnswer>(ApiOperation<TBody, TAnswer> operation)
    {
        /// <summary>The handler reads and writes by itself, as for a stream.</summary>
        public ApiRoute Handle(Func<ApiCall, Task> handle) => new(operation, handle);

        public ApiRoute Answer(Func<ApiCall, TAnswer> read) => new(operation, call => call.AnswerAsync(read(call), operation.Response!));

        public ApiRoute Answer(Func<ApiCall, Task<TAnswer>> read) =>
            new(operation, async call => await call.AnswerAsync(await read(call), operation.Response!));

        public ApiRoute Answer(Func<ApiCall, Task<Written<TAnswer>>> write) =>
            new(operation, async call => await call.AnswerAsync(await write(call), operation.Response!, (int)operation.Success));

        public ApiRoute Answer(Func<ApiCall, TBody, TAnswer> read) =>
            operation.Answer(async call => read(call, await operation.ReadAsync(call)));

        public ApiRoute Answer(Func<ApiCall, TBody, Task<TAnswer>> read) =>
            operation.Answer(async call => await read(call, await operation.ReadAsync(call)));

        public ApiRoute Answer(Func<ApiCall, TBody, Task<Written<TAnswer>>> write) =>
            operation.Answer(async call => await write(call, await operation.ReadAsync(call)));

        /// <summary>For an operation whose success has no content.</summary>
        public ApiRoute Accept(Func<ApiCall, TBody, Task> handle) => new(operation, async call =>
        {
            await handle(call, operation.Request is null ? default! : await operation.ReadAsync(call));
            call.Context.Response.StatusCode = (int)operation.Success;
        });

        public ApiRoute Accept(Action<ApiCall, TBody> handle) => operation.Accept((call, body) =>
        {
            handle(call, body);
            return Task.CompletedTask;
        });

        /// <summary>An unknown field is a mistake, unless a node of a newer release sends it on its own behalf.</summary>
        public Task<TBody> ReadAsync(ApiCall call) => RequestBody.ReadAsync(call.Context.Request, operation.Request!,
            strict: !operation.AllowsUnknownFields && !call.IsOfNewerNode, call.Aborted, operation.MaxBodyBytes ?? RequestBody.MaxBytes);
    }
}
