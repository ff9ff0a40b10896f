// Runs in a browser: records an animation into a live stream, and plays the stream while recording continues. Plain
// JavaScript, so that the project needs no DOM types.

const { url } = await (await fetch('/task')).json();
const address = `${url}/streams/cam`;

const canvas = document.createElement('canvas');
const picture = canvas.getContext('2d');
setInterval(() => {
  picture.fillStyle = `hsl(${performance.now() / 10} 100% 50%)`;
  picture.fillRect(0, 0, canvas.width, canvas.height);
}, 40);

const recorder = new MediaRecorder(canvas.captureStream(25), { mimeType: 'video/webm;codecs=vp8' });
let published = Promise.resolve();
const hasBegun = new Promise((resolve) => {
  recorder.ondataavailable = ({ data }) => {
    const headers = { 'content-type': 'video/webm' };
    published = published.then(() => data.size > 0 && fetch(address, { method: 'POST', headers, body: data }));
    published.then(resolve);
  };
});
recorder.start(100);
await hasBegun;

const video = document.createElement('video');
video.muted = true;
video.crossOrigin = 'anonymous';
video.src = address;
document.body.append(video);
const report = await new Promise((resolve) => {
  video.ontimeupdate = () => video.currentTime > 1 && resolve({ recording: recorder.state, width: video.videoWidth });
  video.onerror = () => resolve({ error: video.error.message });
  video.play().catch((error) => resolve({ error: `${error}` }));
});
await fetch('/report', { method: 'POST', body: JSON.stringify(report) });
